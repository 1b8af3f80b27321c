// Leader election: elect NAME. Candidates stand in line, and the first one leads while its session lasts.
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
	fmt.Println(name, "leads")
	<-session.Done()
	log.Fatalln(name, "leads no more")
}
