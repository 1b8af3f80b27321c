// Writes with etcd's Go client and short deadlines, and counts the writes by outcome.
//
//	resend_client WRITES ADDRESS...
//
// Each write has its own key, so a key's version is the number of times that it was applied. The
// program prints a line when it has finished writing, and counts once stdin is closed.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"math/rand"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.uber.org/zap"
)

const writers = 64

func must[T any](value T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return value
}

// write sends a Put or a Txn, and returns whether it was acknowledged.
func write(client *clientv3.Client, number int) bool {
	timeout := time.Duration(20000+rand.Intn(60000)) * time.Microsecond
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	op := clientv3.OpPut(strconv.Itoa(number), "")
	if number%2 == 0 {
		op = clientv3.OpTxn(nil, []clientv3.Op{op}, nil)
	}
	if number%10 == 0 {
		ctx = lateTimer{ctx, time.Now().Add(timeout / 2)}
	}
	_, err := client.Do(ctx, op)
	return err == nil
}

// lateTimer is a context that ends later than its deadline says, as on a busy machine.
type lateTimer struct {
	context.Context
	deadline time.Time
}

func (ctx lateTimer) Deadline() (time.Time, bool) { return ctx.deadline, true }

func main() {
	logging := zap.NewProductionConfig()
	logging.Level.SetLevel(zap.ErrorLevel)
	client := must(clientv3.New(clientv3.Config{Endpoints: os.Args[2:], LogConfig: &logging}))
	acknowledged := make([]bool, must(strconv.Atoi(os.Args[1])))
	var next atomic.Int64
	var group sync.WaitGroup
	for i := 0; i < writers; i++ {
		group.Add(1)
		go func() {
			defer group.Done()
			for n := int(next.Add(1)); n <= len(acknowledged); n = int(next.Add(1)) {
				acknowledged[n-1] = write(client, n-1)
			}
		}()
	}
	group.Wait()
	fmt.Println("written")
	must(io.ReadAll(os.Stdin))

	versions := make([]int64, len(acknowledged))
	for _, kv := range must(client.Get(context.Background(), "", clientv3.WithPrefix())).Kvs {
		versions[must(strconv.Atoi(string(kv.Key)))] = kv.Version
	}
	counts := map[string]int{}
	for n, version := range versions {
		switch {
		case version > 1:
			counts["repeated"]++
		case acknowledged[n] && version == 0:
			counts["lost"]++
		case acknowledged[n]:
			counts["acknowledged"]++
		case version == 1:
			counts["failed but applied"]++
		default:
			counts["failed"]++
		}
	}
	fmt.Println(string(must(json.Marshal(counts))))
}
