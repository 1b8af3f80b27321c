// Uses a cluster through etcd's Go client during a takeover, and then checks what it observed.
//
//	workload CA CERTIFICATE PASSWORD DATA_MB ETCD_URLS METASTORE_URLS
//
// It loads the data, starts its clients, and prints "started". It then responds to each input line:
//
//	etcd, metastore  Waits until that server acknowledges a new write at each of etcd's addresses.
//	standby          Starts a client at metastore's own addresses, which must now reject writes.
//	check            Stops the clients, checks the history, and prints a summary in JSON.
//
// Any request may fail, and a failed write may have been applied. No watch may fail.
package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"log"
	"math/rand"
	"os"
	"sort"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/clientv3"
)

const (
	prefix     = "/app/"
	registers  = prefix + "registers/"
	dataPrefix = prefix + "data/"
	keysPerMB  = 100
	pace       = 30 * time.Millisecond
	lockTTL    = 3 * time.Second
	longTTL    = 24 * time.Hour
)

// An operation is one request for a register.
type operation struct {
	client       int
	began, ended time.Time
	key          string
	value        string // The unique value that it tried to write, if any.
	// The remaining fields are set only if it was acknowledged.
	server   string
	revision int64
	changed  bool
	saw      string // The register before the operation.
}

// An ownership is a time during which a client was entitled to a lock.
type ownership struct{ from, until time.Time }

var (
	ctx         = context.Background()
	etcdMembers = map[uint64]bool{}
	stopping    atomic.Bool
	running     sync.WaitGroup

	mutex      sync.Mutex // Guards the following variables.
	operations []operation
	lastWrite  = map[int]operation{}
	watched    = map[int][]*clientv3.Event{}
	ownerships = map[string][]ownership{}
	expiries   = map[clientv3.LeaseID]time.Time{} // Zero for a revoked lease.
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return value
}

func require(condition bool, format string, arguments ...any) {
	if !condition {
		log.Fatalf("VIOLATION: "+format, arguments...)
	}
}

func locked(function func()) {
	mutex.Lock()
	defer mutex.Unlock()
	function()
}

func await(condition func() bool) {
	for holds := false; !holds; time.Sleep(pace) {
		locked(func() { holds = condition() })
	}
}

// repeat calls a function in the background until the clients stop.
func repeat(pause time.Duration, function func(context.Context)) {
	running.Add(1)
	go func() {
		defer running.Done()
		for ; !stopping.Load(); time.Sleep(pause) {
			limited, cancel := context.WithTimeout(ctx, 5*time.Second)
			function(limited)
			cancel()
		}
	}()
}

func connect(urls string) (*clientv3.Client, error) {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(os.Args[1])))
	certificate := must(tls.LoadX509KeyPair(os.Args[2], os.Args[2]))
	config := clientv3.Config{
		Endpoints: strings.Split(urls, ","),
		TLS:       &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{certificate}},
	}
	if os.Args[3] != "" {
		config.Username, config.Password = "app", os.Args[3]
	}
	return clientv3.New(config)
}

// ---- the clients ----

func load(client *clientv3.Client, megabytes int) {
	value := make([]byte, 1e6/keysPerMB)
	for batch := 0; batch < megabytes; batch++ {
		var puts []clientv3.Op
		for i := 0; i < keysPerMB; i++ {
			rand.Read(value)
			puts = append(puts, clientv3.OpPut(fmt.Sprint(dataPrefix, batch, "/", i), string(value)))
		}
		must(client.Txn(ctx).Then(puts...).Commit())
	}
}

func describe[T fmt.Stringer](pairs ...T) string {
	if len(pairs) == 0 {
		return ""
	}
	return pairs[0].String()
}

// The kinds of operations. A write is a transaction that also reads the previous state.
const (
	put = iota
	create
	remove
	get
	kinds
)

func operate(ctx context.Context, number int, client *clientv3.Client, kind int) {
	op := operation{client: number, key: fmt.Sprint(registers, rand.Intn(4)), began: time.Now()}
	read, write := clientv3.OpGet(op.key), clientv3.OpDelete(op.key)
	if kind == put || kind == create {
		op.value = fmt.Sprint(number, "/", op.began.UnixNano())
		write = clientv3.OpPut(op.key, op.value)
	}
	condition := clientv3.Compare(clientv3.Version(op.key), ">", -1)
	if kind == create {
		condition = clientv3.Compare(clientv3.Version(op.key), "=", 0)
	} else if kind == remove {
		condition = clientv3.Compare(clientv3.Version(op.key), ">", 0)
	}
	// The second key shows whether the events of one revision stay together.
	writes := []clientv3.Op{read, write, clientv3.OpPut(prefix+"latest", op.key)}
	var member uint64
	if kind == get {
		if got, err := client.Get(ctx, op.key); err == nil {
			member, op.revision, op.saw = got.Header.MemberId, got.Header.Revision, describe(got.Kvs...)
		}
	} else if got, err := client.Txn(ctx).If(condition).Then(writes...).Else(read).Commit(); err == nil {
		member, op.revision, op.changed = got.Header.MemberId, got.Header.Revision, got.Succeeded
		op.saw = describe(got.Responses[0].GetResponseRange().Kvs...)
	}
	op.ended = time.Now()
	if etcdMembers[member] {
		op.server = "etcd"
	} else if op.revision != 0 {
		op.server = "metastore"
	}
	locked(func() {
		operations = append(operations, op)
		if op.changed {
			lastWrite[number] = op
		}
	})
}

// writeDirectly writes to metastore's own addresses, so it would notice an early promotion.
func writeDirectly(number int) {
	var client *clientv3.Client
	repeat(pace, func(ctx context.Context) {
		if client != nil {
			operate(ctx, number, client, put)
		} else {
			client, _ = connect(os.Args[6])
		}
	})
}

// watch leaves it to the library to resume after a lost connection.
func watch(number int, client *clientv3.Client, after int64) {
	for response := range client.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(after+1), clientv3.WithPrevKV()) {
		require(response.Err() == nil, "watch %d failed: %v", number, response.Err())
		locked(func() { watched[number] = append(watched[number], response.Events...) })
	}
	require(false, "watch %d ended", number)
}

// contend competes for a lock, and keeps it for the given time or until the clients stop. It counts
// on the lock for one TTL from the moment at which it sent its last successful renewal.
func contend(client *clientv3.Client, key string, keep time.Duration) {
	var lease clientv3.LeaseID
	var validUntil time.Time
	held := -1 // The index of the current ownership.
	repeat(5*pace, func(ctx context.Context) {
		sent := time.Now()
		if lease == clientv3.NoLease {
			granted, err := client.Grant(ctx, int64(lockTTL.Seconds()))
			if err != nil {
				return
			}
			lease = granted.ID
		} else if _, err := client.KeepAliveOnce(ctx, lease); err != nil {
			if strings.Contains(err.Error(), "lease not found") {
				require(time.Now().After(validUntil), "lease %x expired %v early", lease, time.Until(validUntil))
				lease, held = clientv3.NoLease, -1
			}
			return
		}
		validUntil = sent.Add(lockTTL)
		if held < 0 && !acquire(ctx, client, key, lease) {
			return
		}
		isOver := false
		locked(func() {
			if held < 0 {
				held, ownerships[key] = len(ownerships[key]), append(ownerships[key], ownership{from: time.Now()})
			}
			current := &ownerships[key][held]
			current.until, isOver = validUntil, time.Since(current.from) > keep
			if isOver && time.Now().Before(validUntil) {
				current.until = time.Now()
			}
		})
		if isOver {
			client.Revoke(ctx, lease) // If this fails, the lease expires.
			lease, held = clientv3.NoLease, -1
		}
	})
}

// acquire also returns true if an earlier attempt with an unknown outcome took the lock.
func acquire(ctx context.Context, client *clientv3.Client, key string, lease clientv3.LeaseID) bool {
	got, err := client.Txn(ctx).If(clientv3.Compare(clientv3.Version(key), "=", 0)).
		Then(clientv3.OpPut(key, "", clientv3.WithLease(lease))).Else(clientv3.OpGet(key)).Commit()
	return err == nil && (got.Succeeded || got.Responses[0].GetResponseRange().Kvs[0].Lease == int64(lease))
}

// grantLeases grants leases that outlast the test, and revokes some. No watch shows those without keys.
func grantLeases(client *clientv3.Client) {
	var leases []clientv3.LeaseID
	repeat(3*pace, func(ctx context.Context) {
		if sent := time.Now(); len(leases) < 10 {
			if granted, err := client.Grant(ctx, int64(longTTL.Seconds())); err == nil {
				leases = append(leases, granted.ID)
				locked(func() { expiries[granted.ID] = sent.Add(longTTL) })
				if rand.Intn(2) == 0 {
					client.Put(ctx, fmt.Sprint(prefix, "leased/", granted.ID), "", clientv3.WithLease(granted.ID))
				}
			}
			return
		}
		oldest := leases[0]
		if leases = leases[1:]; rand.Intn(2) == 0 {
			locked(func() { delete(expiries, oldest) })
			if _, err := client.Revoke(ctx, oldest); err == nil {
				locked(func() { expiries[oldest] = time.Time{} })
			}
		}
	})
}

// ---- the checks ----

// checkLocks takes each lock as soon as the lease of its last holder has expired.
func checkLocks(client *clientv3.Client) {
	for key, all := range ownerships {
		for !acquire(ctx, client, key, clientv3.NoLease) {
			time.Sleep(pace)
		}
		var busyUntil time.Time
		for _, each := range append(all, ownership{time.Now(), time.Now().Add(longTTL)}) {
			if each.until.After(each.from) {
				require(each.from.After(busyUntil), "%s had two holders from %v to %v", key, each.from, busyUntil)
				busyUntil = each.until
			}
		}
	}
}

func checkLeases(client *clientv3.Client) {
	for lease, expiry := range expiries {
		left := must(client.TimeToLive(ctx, lease)).TTL // It is rounded down.
		require((left < 0) == expiry.IsZero() && float64(left+1) >= time.Until(expiry).Seconds(),
			"lease %x has %d s left, but should last until %v", lease, left, expiry)
	}
}

// checkWatches returns metastore's history after a revision, which every watch must have delivered.
func checkWatches(client *clientv3.Client, count int, after int64) []*clientv3.Event {
	last := must(client.Put(ctx, prefix+"end", "")).Header.Revision
	go watch(count, client, after)
	for number := 0; number <= count; number++ {
		await(func() bool {
			events := watched[number]
			return len(events) > 0 && events[len(events)-1].Kv.ModRevision >= last
		})
	}
	history := watched[count]
	for i, event := range history {
		revision := event.Kv.ModRevision
		require(revision == after || revision == after+1, "revision %d follows %d", revision, after)
		after = revision
		for number, events := range watched {
			require(i < len(events), "watch %d missed %v", number, event)
			require(fmt.Sprint(events[i]) == fmt.Sprint(event), "watch %d got %v instead of %v", number, events[i], event)
		}
	}
	return history
}

// checkOperations shows that the order of the revisions is a linearization of the operations.
func checkOperations(history []*clientv3.Event) {
	changes, written := map[string][]*clientv3.Event{}, map[string]int64{}
	for _, event := range history {
		key, value := string(event.Kv.Key), string(event.Kv.Value)
		changes[key] = append(changes[key], event)
		if strings.HasPrefix(key, registers) && event.Type == clientv3.EventTypePut {
			require(written[value] == 0, "a write was applied twice: %v", event)
			written[value] = event.Kv.ModRevision
		}
	}
	stateAt := func(key string, revision int64) string {
		events := changes[key]
		i := sort.Search(len(events), func(i int) bool { return events[i].Kv.ModRevision > revision })
		if i == 0 || events[i-1].Type == clientv3.EventTypeDelete {
			return ""
		}
		return describe(events[i-1].Kv)
	}
	sort.Slice(operations, func(i, j int) bool { return operations[i].ended.Before(operations[j].ended) })
	newest := []int64{0} // newest[i] is the highest revision of the first i operations.
	claimed := map[int64]bool{}
	for i, op := range operations {
		if newest = append(newest, newest[i]); op.revision > newest[i] {
			newest[i+1] = op.revision
		}
		floor := newest[sort.Search(i, func(j int) bool { return !operations[j].ended.Before(op.began) })]
		applied, before := written[op.value], op.revision
		delete(written, op.value)
		if op.server == "" {
			require(applied == 0 || applied > floor, "%+v was applied before it began", op)
			continue
		}
		if op.changed {
			isApplied := applied == op.revision || op.value == "" && stateAt(op.key, op.revision) == ""
			require(isApplied && !claimed[op.revision], "%+v is not in the history", op)
			claimed[op.revision], before = true, op.revision-1
		}
		require(op.changed || applied == 0, "%+v was applied although its condition was false", op)
		require(before >= floor, "%+v began after revision %d was acknowledged", op, floor)
		require(op.saw == stateAt(op.key, before), "%+v should have seen %s", op, stateAt(op.key, before))
	}
	require(len(written) == 0, "no client wrote %v", written)
}

// checkSwitch returns the seconds from etcd's last write to metastore's first for the first `count` clients.
func checkSwitch(count int) float64 {
	var last, first time.Time
	for _, op := range operations {
		if op.server == "etcd" {
			require(first.IsZero() || op.began.Before(first), "etcd served %+v after metastore's first write", op)
			if op.changed {
				last = op.ended
			}
		} else if op.changed && op.client < count && first.IsZero() {
			first = op.ended
		}
	}
	return first.Sub(last).Seconds()
}

func main() {
	rand.Seed(must(strconv.ParseInt(os.Getenv("MS_SEED"), 10, 64)))
	megabytes, urls := must(strconv.Atoi(os.Args[4])), strings.Split(os.Args[5], ",")
	balanced := must(connect(os.Args[5]))
	load(balanced, megabytes)
	start := must(balanced.Get(ctx, prefix)).Header.Revision
	if os.Args[3] == "" { // Otherwise this needs the root role.
		must(balanced.Compact(ctx, start))
	}
	var pinned []*clientv3.Client
	for i, url := range urls {
		pinned = append(pinned, must(connect(url)))
		etcdMembers[must(pinned[i].Get(ctx, prefix)).Header.MemberId] = true
	}
	for number, client := range pinned {
		number, client := number, client
		repeat(pace, func(ctx context.Context) { operate(ctx, number, client, rand.Intn(kinds)) })
		go watch(number, client, start)
		contend(client, prefix+"mutex", 10*pace)
		contend(client, prefix+"leader", longTTL)
	}
	grantLeases(balanced)
	await(func() bool { return len(ownerships) == 2 && len(expiries) > 0 && len(watched) == len(urls) })
	fmt.Println("started")

	for input := bufio.NewScanner(os.Stdin); input.Scan() && input.Text() != "check"; fmt.Println(input.Text()) {
		if input.Text() == "standby" {
			writeDirectly(len(urls))
			continue
		}
		asked := time.Now()
		for number := range urls {
			await(func() bool { return lastWrite[number].server == input.Text() && lastWrite[number].began.After(asked) })
		}
	}
	stopping.Store(true)
	running.Wait()
	log.Print("checking the locks and the leases")
	checkLocks(pinned[0])
	checkLeases(pinned[0])
	log.Print("checking the history")
	history := checkWatches(pinned[0], len(urls), start)
	checkOperations(history)
	loaded := must(pinned[0].Get(ctx, dataPrefix, clientv3.WithPrefix(), clientv3.WithCountOnly())).Count
	require(loaded == int64(megabytes*keysPerMB), "%d of the loaded keys are left", loaded)
	json.NewEncoder(os.Stdout).Encode(map[string]any{
		"operations": len(operations), "events": len(history), "leases": len(expiries),
		"pause_s": checkSwitch(len(urls) + 1), "reconnected_s": checkSwitch(len(urls)),
	})
}
