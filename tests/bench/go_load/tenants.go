// Workloads of many tenants, which log in with certificates, as Kamaji's control planes do.
//
//	enable-auth  enables authentication, and makes the certificate's user an administrator
//	add-tenants  creates the tenants with Kamaji's calls, and fills them
//	tenants      sends the traffic of one API server for each tenant
//	flood        sends as many requests of one kind as it can, and ignores errors
//
// The last two print a line of JSON when they are ready, and another for each line on stdin. It
// covers the time since the previous one.
package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	mathrand "math/rand"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// The shape of an idle kube-apiserver 1.34, with 5 MB of objects.
const (
	tenantClients  = 61
	tenantWatches  = 55
	tenantKeys     = 2500
	objectBytes    = 2000
	requestTimeout = 30 * time.Second
	flooder        = "flood"
)

var (
	tenantCount = flag.Int("tenants", 1, "number of tenants, apart from the one that floods")
	floodKind   = flag.String("kind", "", "the kind of flood")

	tenantWorkloads = map[string]func(){
		"enable-auth": enableAuth, "add-tenants": addTenants, "tenants": runTenants, "flood": runFlood}
	noise = sync.OnceValue(func() string { return newWorkload(nil).values })
)

// A tally holds the outcomes of the requests and watches since the last report.
type tally struct {
	sync.Mutex
	latencies  []time.Duration
	errors     int
	firstError string
	eventDelay time.Duration // the longest time from the start of a write to its event
}

var outcomes tally

func (t *tally) add(began time.Time, err error) {
	t.Lock()
	defer t.Unlock()
	t.latencies = append(t.latencies, time.Since(began))
	if err != nil {
		if t.errors++; t.errors == 1 {
			t.firstError = err.Error()
		}
	}
}

func (t *tally) report() {
	t.Lock()
	defer t.Unlock()
	p99 := time.Duration(0)
	if slices.Sort(t.latencies); len(t.latencies) > 0 {
		p99 = t.latencies[len(t.latencies)*99/100]
	}
	check(json.NewEncoder(os.Stdout).Encode(map[string]any{
		"requests": len(t.latencies), "errors": t.errors, "first_error": t.firstError,
		"p99_ms": p99.Seconds() * 1000, "event_delay_ms": t.eventDelay.Seconds() * 1000}))
	t.latencies, t.errors, t.firstError, t.eventDelay = nil, 0, "", 0
}

func reportOnRequest() {
	outcomes.report()
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		outcomes.report()
	}
}

func timed(request func(ctx context.Context) error) {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	began := time.Now()
	outcomes.add(began, request(ctx))
}

func noiseOf(size int) string {
	start := mathrand.Intn(len(noise()) - size)
	return noise()[start : start+size]
}

func tenantName(number int) string { return fmt.Sprintf("tenant%03d", number) }

func objectKey(tenant string, number int) string {
	return fmt.Sprintf("/%s/%02d/%04d", tenant, number%tenantWatches, number)
}

// connectAs opens clients whose certificate has the name of a user.
func connectAs(name string, count int, endpoints ...string) (clients []*clientv3.Client) {
	ca, err := tls.LoadX509KeyPair(*tlsDir+"/ca.crt", *tlsDir+"/ca.key")
	check(err)
	model := tlsConfig.Certificates[0]
	template := x509.Certificate{Subject: pkix.Name{CommonName: name}, NotAfter: model.Leaf.NotAfter}
	signed, err := x509.CreateCertificate(rand.Reader, &template, ca.Leaf, model.Leaf.PublicKey, ca.PrivateKey)
	check(err)
	config := &tls.Config{RootCAs: tlsConfig.RootCAs,
		Certificates: []tls.Certificate{{Certificate: [][]byte{signed}, PrivateKey: model.PrivateKey}}}
	for range count {
		client, err := clientv3.New(clientv3.Config{Endpoints: endpoints, TLS: config, Logger: zap.NewNop()})
		check(err)
		clients = append(clients, client)
	}
	return clients
}

func succeed[T any](_ T, err error) { check(err) }

func addTenants() {
	ctx, root := context.Background(), connect(endpoints...)
	for number := -1; number < *tenantCount; number++ {
		name := flooder
		if number >= 0 {
			name = tenantName(number)
		}
		succeed(root.UserAddWithOptions(ctx, name, "", &clientv3.UserAddOptions{NoPassword: true}))
		succeed(root.RoleAdd(ctx, name))
		succeed(root.RoleGrantPermission(ctx, name, "/"+name+"/", "/"+name+"0",
			clientv3.PermissionType(clientv3.PermReadWrite)))
		succeed(root.UserGrantRole(ctx, name, name))
		for first := 0; first < tenantKeys; first += 100 {
			var puts []clientv3.Op
			for key := first; key < first+100; key++ {
				puts = append(puts, clientv3.OpPut(objectKey(name, key), noiseOf(objectBytes)))
			}
			succeed(root.Txn(ctx).Then(puts...).Commit())
		}
	}
}

func enableAuth() {
	ctx, root := context.Background(), connect(endpoints...)
	succeed(root.RoleAdd(ctx, "root"))
	for _, name := range []string{"root", tlsConfig.Certificates[0].Leaf.Subject.CommonName} {
		succeed(root.UserAddWithOptions(ctx, name, "", &clientv3.UserAddOptions{NoPassword: true}))
		succeed(root.UserGrantRole(ctx, name, "root"))
	}
	succeed(root.AuthEnable(ctx))
}

// follow reads the events of one resource. A written value starts with the time of its write.
func follow(events clientv3.WatchChan) {
	for response := range events {
		if response.Err() != nil {
			outcomes.add(time.Now(), response.Err())
		}
		for _, event := range response.Events {
			text, _, _ := strings.Cut(string(event.Kv.Value[:24]), " ")
			nanoseconds, err := strconv.ParseInt(text, 10, 64)
			check(err)
			outcomes.Lock()
			outcomes.eventDelay = max(outcomes.eventDelay, time.Since(time.Unix(0, nanoseconds)))
			outcomes.Unlock()
		}
	}
}

// every starts a request at a rate, whether or not the earlier ones have returned.
func every(perSecond float64, request func(ctx context.Context, number int) error) {
	interval := time.Duration(float64(time.Second) / perSecond)
	time.Sleep(time.Duration(mathrand.Int63n(int64(interval))))
	for range time.Tick(interval) {
		go timed(func(ctx context.Context) error { return request(ctx, mathrand.Intn(tenantKeys)) })
	}
}

func startTenant(name string) (run func()) {
	clients := connectAs(name, tenantClients, endpoints...)
	for _, client := range clients {
		succeed(client.Get(context.Background(), objectKey(name, 0)))
	}
	for number, client := range clients[:tenantWatches] {
		events := client.Watch(clientv3.WithRequireLeader(context.Background()),
			fmt.Sprintf("/%s/%02d/", name, number), clientv3.WithPrefix(), clientv3.WithPrevKV(),
			clientv3.WithCreatedNotify())
		created := <-events
		check(created.Err())
		go follow(events)
	}
	return func() {
		go every(5, func(ctx context.Context, number int) error {
			key := objectKey(name, number)
			value := fmt.Sprint(time.Now().UnixNano(), " ", noiseOf(objectBytes))
			_, err := clients[number%tenantWatches].Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(key), ">", 0)).
				Then(clientv3.OpPut(key, value)).Else(clientv3.OpGet(key)).Commit()
			return err
		})
		go every(1.2, func(ctx context.Context, number int) error {
			_, err := clients[number%tenantWatches].Get(ctx, objectKey(name, number))
			return err
		})
		go every(0.1, func(ctx context.Context, _ int) error {
			_, err := clients[0].Grant(ctx, 15)
			return err
		})
		go every(0.07, func(ctx context.Context, _ int) error {
			_, err := pb.NewMaintenanceClient(clients[1].ActiveConnection()).Status(ctx, &pb.StatusRequest{})
			return err
		})
	}
}

func runTenants() {
	var runs []func()
	for number := range *tenantCount {
		runs = append(runs, startTenant(tenantName(number)))
	}
	for _, run := range runs {
		run()
	}
	reportOnRequest()
}

// replay reads the whole history of the flooding tenant, or with isRead false only asks for it.
func replay(ctx context.Context, client *clientv3.Client, isRead bool) error {
	first, err := client.Get(ctx, objectKey(flooder, 0), clientv3.WithKeysOnly())
	if err != nil {
		return err
	}
	stream, err := pb.NewWatchClient(client.ActiveConnection()).Watch(ctx)
	if err != nil {
		return err
	}
	err = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
		CreateRequest: &pb.WatchCreateRequest{
			Key: []byte("/" + flooder + "/"), RangeEnd: []byte("/" + flooder + "0"),
			StartRevision: first.Kvs[0].CreateRevision, PrevKv: true}}})
	if !isRead {
		<-ctx.Done()
	}
	for events := 0; err == nil && isRead && events < tenantKeys; {
		var response *pb.WatchResponse
		response, err = stream.Recv()
		events += len(response.GetEvents())
	}
	return err
}

func runFlood() {
	put := func(size int) func(context.Context, *clientv3.Client) error {
		return func(ctx context.Context, client *clientv3.Client) error {
			_, err := client.Put(ctx, objectKey(flooder, mathrand.Intn(100)), noiseOf(size))
			return err
		}
	}
	kind, found := map[string]struct {
		connections, calls int
		request            func(context.Context, *clientv3.Client) error
	}{
		"small": {1000, 1000, put(128)},
		"large": {4, 32, put(1000000)},
		"lists": {4, 32, func(ctx context.Context, client *clientv3.Client) error {
			_, err := client.Get(ctx, "/"+flooder+"/", clientv3.WithPrefix())
			return err
		}},
		"replays": {4, 32, func(ctx context.Context, client *clientv3.Client) error { return replay(ctx, client, true) }},
		"unread":  {4, 200, func(ctx context.Context, client *clientv3.Client) error { return replay(ctx, client, false) }},
		"leases": {4, 256, func(ctx context.Context, client *clientv3.Client) error {
			_, err := client.Grant(ctx, 5)
			return err
		}},
	}[*floodKind]
	if !found {
		log.Fatalf("unknown flood %s", *floodKind)
	}
	var clients []*clientv3.Client
	var connected sync.WaitGroup
	for number := range kind.connections {
		client := connectAs(flooder, 1, endpoints[number%len(endpoints)])[0]
		clients = append(clients, client)
		connected.Go(func() {
			timed(func(ctx context.Context) error {
				_, err := client.Get(ctx, objectKey(flooder, 0))
				return err
			})
		})
	}
	connected.Wait()
	for number := range kind.calls {
		go func() {
			for {
				timed(func(ctx context.Context) error { return kind.request(ctx, clients[number%len(clients)]) })
			}
		}()
	}
	reportOnRequest()
}
