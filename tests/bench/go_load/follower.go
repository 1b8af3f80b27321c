package main

import (
	"context"
	"fmt"
	"log"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// A follower writes to the first endpoint, and watches the second.
type follower struct {
	*workload
	watcher   *clientv3.Client
	responses clientv3.WatchChan
}

func newFollower(ctx context.Context) *follower {
	if len(endpoints) != 2 || *calls != 1 {
		log.Fatal("port must name the leader and a follower, and calls must be 1")
	}
	f := &follower{workload: newWorkload(connect(endpoints[0])), watcher: connect(endpoints[1])}
	f.responses = f.watcher.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	created := <-f.responses
	check(created.Err())
	check(f.event(ctx, 0)) // The first call opens the connection.
	return f
}

func (f *follower) operation(name string) operation {
	if name == "event" {
		return f.event
	}
	return f.progress
}

// event writes a key, and waits for the event.
func (f *follower) event(ctx context.Context, number int) error {
	written, err := f.client.Put(ctx, f.keys[number], f.randomValue())
	if err != nil {
		return err
	}
	response := <-f.responses
	if len(response.Events) != 1 || response.Events[0].Kv.ModRevision != written.Header.Revision {
		return fmt.Errorf("the event of revision %d is missing: %v", written.Header.Revision, response.Err())
	}
	return nil
}

// progress asks how far the watch has come, and waits for the notification.
func (f *follower) progress(ctx context.Context, _ int) error {
	if err := f.watcher.RequestProgress(ctx); err != nil {
		return err
	}
	if response := <-f.responses; !response.IsProgressNotify() {
		return fmt.Errorf("the watch has sent no progress notification: %v", response.Err())
	}
	return nil
}
