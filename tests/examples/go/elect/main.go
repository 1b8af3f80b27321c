// Leader election. Usage: elect NAME
//
// Candidates wait in a queue. The first one is the leader until its session ends.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"../store"
	"go.etcd.io/etcd/clientv3/concurrency"
)

func main() {
	name, session := os.Args[1], store.Session(3)
	store.Check(concurrency.NewElection(session, "/elections/go").Campaign(context.Background(), name))
	fmt.Println(name, "is the leader")
	<-session.Done()
	log.Fatalln(name, "lost leadership")
}
