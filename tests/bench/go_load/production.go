package main

import (
	"context"
	"fmt"
	"log"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	listPage      = 100
	eventBytes    = 600
	eventTTLInSec = 3600
)

// A mix sends the kinds of requests that kube-apiserver sends, in fixed proportions.
type mix struct {
	*workload
	locks   []sync.Mutex // one for each key, so that no update can fail its compare
	lease   atomic.Int64
	sent    atomic.Int64
	updates atomic.Int64
	events  atomic.Int64
}

func newMix(ctx context.Context, w *workload) *mix {
	m := &mix{workload: w, locks: make([]sync.Mutex, len(w.keys))}
	check(m.grant(ctx))
	return m
}

// next sends one request. Of every 100, 75 update an object, 18 read one, 5 create an Event with a
// lease, one grants a lease, and one lists a page of objects.
func (m *mix) next(ctx context.Context, number int) error {
	// Multiplying by a number that is coprime to 100 interleaves the kinds.
	switch kind := m.sent.Add(1) * 37 % 100; {
	case kind < 75:
		m.locks[number].Lock()
		defer m.locks[number].Unlock()
		m.updates.Add(1)
		return m.update(ctx, number)
	case kind < 93:
		return m.get(ctx, number)
	case kind < 98:
		return m.createEvent(ctx)
	case kind < 99:
		return m.grant(ctx)
	default:
		return m.list(ctx, min(number, len(m.keys)-listPage))
	}
}

func (m *mix) grant(ctx context.Context) error {
	response, err := m.client.Grant(ctx, eventTTLInSec)
	if err == nil {
		m.lease.Store(int64(response.ID))
	}
	return err
}

func (m *mix) createEvent(ctx context.Context) error {
	lease := clientv3.LeaseID(m.lease.Load())
	key := fmt.Sprintf("/events/%x/%d", lease, m.events.Add(1))
	response, err := m.client.Txn(ctx).
		If(clientv3.Compare(clientv3.ModRevision(key), "=", 0)).
		Then(clientv3.OpPut(key, m.randomValue()[:eventBytes], clientv3.WithLease(lease))).
		Commit()
	if err == nil && !response.Succeeded {
		return fmt.Errorf("the key %s already exists", key)
	}
	return err
}

func (m *mix) list(ctx context.Context, first int) error {
	response, err := m.client.Get(ctx, m.keys[first],
		clientv3.WithRange(clientv3.GetPrefixRangeEnd(prefix)), clientv3.WithLimit(listPage))
	if err == nil && (len(response.Kvs) != listPage || response.Count != int64(len(m.keys)-first)) {
		return fmt.Errorf("the list from %s has the wrong length or count", m.keys[first])
	}
	return err
}

// storm opens *connections connections at once, and starts a watch on each. It returns the time that
// each client needed. The connections stay open until the program exits.
func storm(ctx context.Context) []time.Duration {
	latencies := make([]time.Duration, *connections)
	began := time.Now()
	var group sync.WaitGroup
	for number := range *connections {
		group.Go(func() {
			client := connect(endpoints[number%len(endpoints)])
			response := <-client.Watch(ctx, fmt.Sprintf("/storm/%d", number), clientv3.WithCreatedNotify())
			if !response.Created {
				log.Fatalf("the watch of client %d did not start: %v", number, response.Err())
			}
			latencies[number] = time.Since(began)
		})
	}
	group.Wait()
	return latencies
}
