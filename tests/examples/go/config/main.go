// Configuration reloading. Usage: config KEY
//
// The watch starts right after the revision of the read, so that no change is missed.
package main

import (
	"context"
	"fmt"
	"os"

	"../store"
	"go.etcd.io/etcd/clientv3"
)

func main() {
	client, key := store.Client(), os.Args[1]
	for { // start over if the watch is canceled because its revision was compacted
		now, err := client.Get(context.Background(), key)
		store.Check(err)
		for _, kv := range now.Kvs {
			fmt.Println(string(kv.Value))
		}
		for change := range client.Watch(context.Background(), key, clientv3.WithRev(now.Header.Revision+1)) {
			for _, event := range change.Events {
				fmt.Println(string(event.Kv.Value))
			}
		}
	}
}
