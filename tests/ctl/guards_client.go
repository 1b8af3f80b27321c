// Uses etcd's Go client at full speed in the ways that could look like a flood.
//
//	guards_client ADDRESS USER PASSWORD
//
// Each workload has its own client. The program prints one line of JSON for each, with the number
// of its calls, its connections and its errors.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
	"go.uber.org/zap"
	"google.golang.org/grpc"
)

// manyCalls exceeds every burst that the server allows.
const manyCalls = 15000

var ctx = context.Background()

func connect(dials *atomic.Int64) (*clientv3.Client, error) {
	quiet := zap.NewProductionConfig()
	quiet.Level.SetLevel(zap.FatalLevel)
	dialer := grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) {
		dials.Add(1)
		return net.Dial("tcp", os.Args[1])
	})
	return clientv3.New(clientv3.Config{Endpoints: os.Args[1:2], Username: os.Args[2], Password: os.Args[3],
		LogConfig: &quiet, DialTimeout: time.Minute, DialOptions: []grpc.DialOption{dialer}})
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return value
}

// run makes the calls from several goroutines, and reports the outcome.
func run(name string, calls, goroutines int, prepare func(*clientv3.Client) func(int) error) {
	var dials, next atomic.Int64
	var lock sync.Mutex
	var group sync.WaitGroup
	client := must(connect(&dials))
	defer client.Close()
	call := prepare(client)
	must(client.Get(ctx, "connected"))
	dials.Store(0)
	failures := map[string]int{}
	for i := 0; i < goroutines; i++ {
		group.Add(1)
		go func() {
			defer group.Done()
			for number := next.Add(1); number <= int64(calls); number = next.Add(1) {
				if err := call(int(number)); err != nil {
					lock.Lock()
					failures[err.Error()]++
					lock.Unlock()
				}
			}
		}()
	}
	group.Wait()
	must(0, json.NewEncoder(os.Stdout).Encode(
		map[string]any{"name": name, "calls": calls, "reconnections": dials.Load(), "errors": failures}))
}

// events writes values through another client, and receives each from a watch.
func events(valueBytes int) func(*clientv3.Client) func(int) error {
	return func(client *clientv3.Client) func(int) error {
		writer, value := must(connect(new(atomic.Int64))), strings.Repeat("x", valueBytes)
		watch := client.Watch(ctx, "event", clientv3.WithCreatedNotify())
		<-watch
		return func(int) error {
			if _, err := writer.Put(ctx, "event", value); err != nil {
				return err
			}
			response := <-watch
			return response.Err()
		}
	}
}

func puts(valueBytes int) func(*clientv3.Client) func(int) error {
	return func(client *clientv3.Client) func(int) error {
		value := strings.Repeat("x", valueBytes)
		return func(number int) error {
			_, err := client.Put(ctx, "put/"+strconv.Itoa(number%16), value)
			return err
		}
	}
}

func gets(client *clientv3.Client) func(int) error {
	return func(int) error {
		_, err := client.Get(ctx, "put/", clientv3.WithPrefix())
		return err
	}
}

// renewals opens and resets one stream for each call.
func renewals(client *clientv3.Client) func(int) error {
	lease := must(client.Grant(ctx, 600)).ID
	return func(int) error {
		_, err := client.KeepAliveOnce(ctx, lease)
		return err
	}
}

// shortWatches does too, because the client closes a stream with its last watch.
func shortWatches(client *clientv3.Client) func(int) error {
	return func(int) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		watcher := clientv3.NewWatcher(client)
		defer watcher.Close()
		response := <-watcher.Watch(ctx, "quiet", clientv3.WithCreatedNotify())
		return response.Err()
	}
}

func locks(client *clientv3.Client) func(int) error {
	sessions := make(chan *concurrency.Session, 8)
	for len(sessions) < cap(sessions) {
		sessions <- must(concurrency.NewSession(client))
	}
	return func(int) error {
		session := <-sessions
		defer func() { sessions <- session }()
		mutex := concurrency.NewMutex(session, "lock")
		if err := mutex.Lock(ctx); err != nil {
			return err
		}
		return mutex.Unlock(ctx)
	}
}

// cancellations gives up each write at once, while a lease is being renewed beside them.
func cancellations(client *clientv3.Client) func(int) error {
	renew := renewals(client)
	return func(number int) error {
		if number%100 == 0 {
			return renew(number)
		}
		ctx, cancel := context.WithCancel(ctx)
		defer time.AfterFunc(200*time.Microsecond, cancel).Stop()
		defer cancel()
		if _, err := client.Put(ctx, "canceled", ""); !errors.Is(err, context.Canceled) {
			return err
		}
		return nil
	}
}

func logins(*clientv3.Client) func(int) error {
	return func(int) error {
		client, err := connect(new(atomic.Int64))
		if err != nil {
			return err
		}
		defer client.Close()
		_, err = client.Get(ctx, "connected")
		return err
	}
}

func snapshots(client *clientv3.Client) func(int) error {
	return func(int) error {
		reader, err := client.Snapshot(ctx)
		if err != nil {
			return err
		}
		defer reader.Close()
		_, err = io.Copy(io.Discard, reader)
		return err
	}
}

func main() {
	run("small puts", 2*manyCalls, 5000, puts(10))
	run("small gets", 2*manyCalls, 5000, gets)
	run("renewals", manyCalls, 4, renewals)
	run("short watches", manyCalls, 4, shortWatches)
	run("locks", 2000, 8, locks)
	run("cancellations", 2*manyCalls, 64, cancellations)
	run("logins", 1000, 200, logins)
	run("events of 6 kB", 5000, 1, events(6000))
	run("events of 15 kB", 4000, 1, events(15000))
	run("large puts", 128, 64, puts(1<<20))
	run("large gets", 64, 16, gets)
	run("snapshots", 2, 1, snapshots)
}
