// Command go_load generates load with etcd's own Go client.
//
//	go_load fill|put|range|kubernetes|mix|storm|event|progress NAME=VALUE...
//
// The options and the protocol on stdin and stdout are those of ../grpc_load.c, as are the first four
// workloads. production.go and follower.go have the others.
// tenants.go describes four more, which have a protocol of their own.
// With a rate, a workload runs until the next line on stdin.
// Any error exits the program with status 1.
package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"math/rand"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const (
	prefix  = "/bench/"
	timeout = 3 * time.Minute
)

var (
	ports       = flag.String("port", "", "comma-separated ports of the servers on 127.0.0.1")
	tlsDir      = flag.String("tls", "", "directory with ca.crt, tls.crt and tls.key")
	connections = flag.Int("connections", 1, "number of clients, which must be 1 except in a storm")
	rate        = flag.Int("rate", 0, "requests per second, or 0 for no limit")
	calls       = flag.Int("calls", 1, "number of requests in flight")
	seconds     = flag.Int("seconds", 1, "duration of the measurement")
	keyCount    = flag.Int("keys", 10000, "number of keys")
	valueBytes  = flag.Int("value_bytes", 128, "size of each value")

	endpoints []string
	tlsConfig *tls.Config
)

func loadTLS() *tls.Config {
	certificate, err := tls.LoadX509KeyPair(*tlsDir+"/tls.crt", *tlsDir+"/tls.key")
	check(err)
	ca, err := os.ReadFile(*tlsDir + "/ca.crt")
	check(err)
	config := &tls.Config{Certificates: []tls.Certificate{certificate}, RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(ca)
	return config
}

func connect(endpoints ...string) *clientv3.Client {
	client, err := clientv3.New(clientv3.Config{Endpoints: endpoints, TLS: tlsConfig, Logger: zap.NewNop()})
	check(err)
	return client
}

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
		revision := list.Header.Revision
		for received, total := 0, -1; received != total; {
			select {
			case total = <-expected:
			case response, open := <-responses:
				if !open || response.Err() != nil {
					log.Fatalf("the watch ended after %d events: %v", received, response.Err())
				}
				for _, event := range response.Events {
					received++
					if event.Kv.ModRevision <= revision || event.PrevKv == nil {
						log.Fatalf("event %d is out of order or has no previous value", received)
					}
					revision = event.Kv.ModRevision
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

// runPaced starts *rate operations per second, whether or not earlier ones have returned, until a line
// arrives. It returns all latencies, each of which starts at the time when its operation was due.
func runPaced(ctx context.Context, do operation, input *bufio.Reader) (latencies []time.Duration) {
	stop := make(chan error, 1)
	go func() {
		_, err := input.ReadString('\n')
		stop <- err
	}()
	var lock sync.Mutex
	var group sync.WaitGroup
	for began, number := time.Now(), 0; len(stop) == 0; number++ {
		due := began.Add(time.Duration(number) * time.Second / time.Duration(*rate))
		time.Sleep(time.Until(due))
		group.Go(func() {
			check(do(ctx, number%*keyCount))
			lock.Lock()
			defer lock.Unlock()
			latencies = append(latencies, time.Since(due))
		})
	}
	group.Wait()
	check(<-stop)
	return latencies
}

// fill writes every key once. It returns all latencies.
func (w *workload) fill(ctx context.Context) (latencies []time.Duration) {
	for keys := range slices.Chunk(w.keys, 100) {
		var puts []clientv3.Op
		for _, key := range keys {
			puts = append(puts, clientv3.OpPut(key, w.randomValue()))
		}
		began := time.Now()
		_, err := w.client.Txn(ctx).Then(puts...).Commit()
		check(err)
		latencies = append(latencies, time.Since(began))
	}
	return latencies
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

// prepare sets up the named workload, and returns a function that runs it.
func prepare(ctx context.Context, name string, input *bufio.Reader) func() []time.Duration {
	if name == "storm" {
		return func() []time.Duration { return storm(ctx) }
	}
	if *connections != 1 || *calls < 1 || *calls > *keyCount {
		log.Fatal("connections must be 1, and calls must be between 1 and the number of keys")
	}
	if name == "event" || name == "progress" {
		do := newFollower(ctx).operation(name)
		return func() []time.Duration { return run(ctx, do, time.Now().Add(time.Duration(*seconds)*time.Second)) }
	}
	w := newWorkload(connect(endpoints...))
	if name == "fill" {
		return func() []time.Duration { return w.fill(ctx) }
	}
	check(w.get(ctx, 0)) // The first call opens the connection.
	repeat := func(do operation) []time.Duration {
		if *rate > 0 {
			return runPaced(ctx, do, input)
		}
		return run(ctx, do, time.Now().Add(time.Duration(*seconds)*time.Second))
	}
	switch name {
	case "put":
		return func() []time.Duration { return repeat(w.put) }
	case "range":
		return func() []time.Duration { return repeat(w.get) }
	case "kubernetes":
		awaitEvents := w.watch(ctx)
		return func() []time.Duration {
			latencies := repeat(w.update)
			awaitEvents(len(latencies))
			return latencies
		}
	case "mix":
		m, awaitEvents := newMix(ctx, w), w.watch(ctx)
		return func() []time.Duration {
			latencies := repeat(m.next)
			awaitEvents(int(m.updates.Load()))
			return latencies
		}
	}
	log.Fatalf("unknown workload %s", name)
	return nil
}

func main() {
	log.SetFlags(0)
	log.SetPrefix("go_load: ")
	if len(os.Args) < 2 {
		log.Fatal("usage: go_load WORKLOAD port=PORT [NAME=VALUE...]")
	}
	for _, option := range os.Args[2:] {
		check(flag.CommandLine.Parse([]string{"-" + option}))
	}
	for port := range strings.SplitSeq(*ports, ",") {
		endpoints = append(endpoints, "127.0.0.1:"+port)
	}
	if *tlsDir != "" {
		tlsConfig = loadTLS()
	}
	if run, found := tenantWorkloads[os.Args[1]]; found {
		run()
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer time.AfterFunc(time.Duration(*seconds)*time.Second+timeout, cancel).Stop()

	input := bufio.NewReader(os.Stdin)
	measure := prepare(ctx, os.Args[1], input)
	fmt.Println("ready")
	_, err := input.ReadString('\n')
	check(err)
	began := time.Now()
	latencies := measure()
	report(latencies, time.Since(began))
	_, err = io.Copy(io.Discard, input)
	check(err)
}
