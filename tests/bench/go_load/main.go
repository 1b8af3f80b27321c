// Command go_load generates load with etcd's own Go client.
//
//	go_load put|range|kubernetes NAME=NUMBER...
//
// The workloads, the options and the protocol on stdin and stdout are those of ../grpc_load.c.
// Any error exits the program with status 1.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"math/rand"
	"os"
	"slices"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	prefix  = "/bench/"
	timeout = time.Minute
)

var (
	port        = flag.Int("port", 0, "port of the server on 127.0.0.1")
	connections = flag.Int("connections", 1, "number of connections, which must be 1")
	calls       = flag.Int("calls", 1, "number of requests in flight")
	seconds     = flag.Int("seconds", 1, "duration of the measurement")
	keyCount    = flag.Int("keys", 10000, "number of keys")
	valueBytes  = flag.Int("value_bytes", 128, "size of each value")
)

// A workload holds the state that all goroutines share. Each key belongs to one goroutine.
type workload struct {
	client       *clientv3.Client
	keys         []string
	values       string
	modRevisions []int64
}

// An operation sends one request for the key with the given number, and verifies the response.
type operation func(ctx context.Context, number int) error

func newWorkload(client *clientv3.Client) *workload {
	w := &workload{client: client}
	for number := range *keyCount {
		w.keys = append(w.keys, fmt.Sprintf("%s%09d", prefix, number))
	}
	text := make([]byte, 16<<20)
	for i := range text {
		text[i] = byte('0' + rand.Intn(64))
	}
	w.values = string(text)
	return w
}

func (w *workload) randomValue() string {
	start := rand.Intn(len(w.values) - *valueBytes)
	return w.values[start : start+*valueBytes]
}

func (w *workload) put(ctx context.Context, number int) error {
	_, err := w.client.Put(ctx, w.keys[number], w.randomValue())
	return err
}

func (w *workload) get(ctx context.Context, number int) error {
	response, err := w.client.Get(ctx, w.keys[number])
	if err == nil && (len(response.Kvs) != 1 || len(response.Kvs[0].Value) != *valueBytes) {
		return fmt.Errorf("the key %s does not have the expected value", w.keys[number])
	}
	return err
}

// update sends the transaction with which kube-apiserver updates an object.
func (w *workload) update(ctx context.Context, number int) error {
	key := w.keys[number]
	response, err := w.client.Txn(ctx).
		If(clientv3.Compare(clientv3.ModRevision(key), "=", w.modRevisions[number])).
		Then(clientv3.OpPut(key, w.randomValue())).
		Else(clientv3.OpGet(key)).
		Commit()
	if err != nil {
		return err
	}
	if !response.Succeeded {
		return fmt.Errorf("the compare of the key %s failed", key)
	}
	w.modRevisions[number] = response.Header.Revision
	return nil
}

// watch reads the revisions of all keys, and then verifies their events in the background. The
// returned function waits until the given number of events has arrived.
func (w *workload) watch(ctx context.Context) (await func(events int)) {
	list, err := w.client.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithKeysOnly())
	check(err)
	for _, kv := range list.Kvs {
		w.modRevisions = append(w.modRevisions, kv.ModRevision)
	}
	responses := w.client.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithPrevKV(),
		clientv3.WithCreatedNotify())
	created := <-responses
	check(created.Err())

	expected, done := make(chan int), make(chan struct{})
	go func() {
		defer close(done)
		for received, total := 0, -1; received != total; {
			select {
			case total = <-expected:
			case response, open := <-responses:
				if !open || response.Err() != nil {
					log.Fatalf("the watch ended after %d events: %v", received, response.Err())
				}
				for _, event := range response.Events {
					received++
					if event.Kv.ModRevision != list.Header.Revision+int64(received) || event.PrevKv == nil {
						log.Fatalf("event %d has the wrong revision or no previous value", received)
					}
				}
			}
		}
	}()
	return func(events int) {
		expected <- events
		<-done
	}
}

// run repeats the operation in *calls goroutines until the deadline. It returns all latencies.
func run(ctx context.Context, do operation, deadline time.Time) []time.Duration {
	latencies := make([][]time.Duration, *calls)
	var group sync.WaitGroup
	for worker := range *calls {
		group.Go(func() {
			for number := worker; time.Now().Before(deadline); number += *calls {
				if number >= *keyCount {
					number = worker
				}
				began := time.Now()
				check(do(ctx, number))
				latencies[worker] = append(latencies[worker], time.Since(began))
			}
		})
	}
	group.Wait()
	return slices.Concat(latencies...)
}

func report(latencies []time.Duration, elapsed time.Duration) {
	slices.Sort(latencies)
	percentile := func(p int) float64 { return latencies[len(latencies)*p/100].Seconds() * 1e6 }
	check(json.NewEncoder(os.Stdout).Encode(map[string]any{
		"operations": len(latencies),
		"seconds":    elapsed.Seconds(),
		"p50_us":     percentile(50),
		"p99_us":     percentile(99),
	}))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	log.SetFlags(0)
	log.SetPrefix("go_load: ")
	if len(os.Args) < 2 {
		log.Fatal("usage: go_load put|range|kubernetes port=PORT [NAME=NUMBER...]")
	}
	for _, option := range os.Args[2:] {
		check(flag.CommandLine.Parse([]string{"-" + option}))
	}
	if *connections != 1 || *calls < 1 || *calls > *keyCount {
		log.Fatal("connections must be 1, and calls must be between 1 and the number of keys")
	}
	duration := time.Duration(*seconds) * time.Second
	ctx, cancel := context.WithCancel(context.Background())
	defer time.AfterFunc(duration+timeout, cancel).Stop()

	client, err := clientv3.New(clientv3.Config{Endpoints: []string{fmt.Sprintf("127.0.0.1:%d", *port)}})
	check(err)
	defer client.Close()
	w := newWorkload(client)
	check(w.get(ctx, 0)) // The first call opens the connection.

	do, known := map[string]operation{"put": w.put, "range": w.get, "kubernetes": w.update}[os.Args[1]]
	if !known {
		log.Fatalf("unknown workload %s", os.Args[1])
	}
	awaitEvents := func(int) {}
	if os.Args[1] == "kubernetes" {
		awaitEvents = w.watch(ctx)
	}

	input := bufio.NewReader(os.Stdin)
	fmt.Println("ready")
	_, err = input.ReadString('\n')
	check(err)
	began := time.Now()
	latencies := run(ctx, do, began.Add(duration))
	awaitEvents(len(latencies))
	report(latencies, time.Since(began))
	_, err = io.Copy(io.Discard, input)
	check(err)
}
