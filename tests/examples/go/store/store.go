// Package store has what the examples share.
package store

import (
	"log"
	"os"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
)

// Check ends the program if there is an error.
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

// Session is a lease of so many seconds, renewed for as long as the program runs.
func Session(ttl int) *concurrency.Session {
	session, err := concurrency.NewSession(Client(), concurrency.WithTTL(ttl))
	Check(err)
	return session
}
