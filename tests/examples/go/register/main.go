// Service discovery. Usage: register NAME ADDRESS
//
// The key is attached to a lease, so it expires shortly after this program exits.
package main

import (
	"context"
	"os"

	"../store"
	"go.etcd.io/etcd/clientv3"
)

func main() {
	key, address := "/services/"+os.Args[1]+"/"+os.Args[2], os.Args[2]
	for {
		session := store.Session(3)
		_, err := session.Client().Put(context.Background(), key, address, clientv3.WithLease(session.Lease()))
		store.Check(err)
		<-session.Done()
		session.Client().Close()
	}
}
