// Package store contains helpers that the examples share.
package store

import (
	"log"
	"os"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
)

// Check exits the program if err is not nil.
func Check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// Client connects to the store.
func Client() *clientv3.Client {
	endpoint := os.Getenv("STORE")
	if endpoint == "" {
		endpoint = "127.0.0.1:9121"
	}
	client, err := clientv3.NewFromURL(endpoint)
	Check(err)
	return client
}

// Session returns a session whose lease has a TTL of ttl seconds and is renewed automatically.
func Session(ttl int) *concurrency.Session {
	session, err := concurrency.NewSession(Client(), concurrency.WithTTL(ttl))
	Check(err)
	return session
}
