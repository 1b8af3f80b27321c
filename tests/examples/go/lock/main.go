// Distributed lock. Usage: lock COMMAND...
//
// The command is killed if the lock is lost.
package main

import (
	"context"
	"os"
	"os/exec"

	"../store"
	"go.etcd.io/etcd/clientv3/concurrency"
)

func main() {
	session := store.Session(60)
	held, lose := context.WithCancel(context.Background())
	go func() {
		<-session.Done()
		lose()
	}()
	store.Check(concurrency.NewMutex(session, "/locks/go").Lock(held))
	command := exec.CommandContext(held, os.Args[1], os.Args[2:]...)
	command.Stdin, command.Stdout, command.Stderr = os.Stdin, os.Stdout, os.Stderr
	err := command.Run()
	store.Check(session.Close()) // revoking the lease releases the lock
	store.Check(err)
}
