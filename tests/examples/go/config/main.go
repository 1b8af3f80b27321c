// Configuration that reloads itself: config KEY. The watch goes on from the revision of the read.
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
	for { // a watch ends when the history that it needs was compacted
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
