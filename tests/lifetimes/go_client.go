// An application of etcd's Go client. It prints the reports that clients.py describes.
//
//	go_client CA CERTIFICATE USER_CERTIFICATE PASSWORD LEASE_SECONDS SLEEP_SECONDS ADDRESS...
//
// One client logs in with a password and one with its certificate. Both write, read, watch, keep a
// session and take turns with a lock. A third sleeps until its token and its connections have expired.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
)

const timeout = 30 * time.Second

// failedMember is the context key under which a request learns which member failed it.
type failedMember struct{}

var holders int32

func must[T any](value T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return value
}

func connect(certificate, user string, mayExpire bool) *clientv3.Client {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(os.Args[1])))
	// This sees each attempt, including those after which the library silently logs in again.
	observe := func(ctx context.Context, method string, request, reply any, connection *grpc.ClientConn,
		invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
		var member peer.Peer
		err := invoke(ctx, method, request, reply, connection, append(options, grpc.Peer(&member))...)
		if status.Code(err) == codes.Unauthenticated && !mayExpire {
			log.Fatalf("%s at %v: %v", method, member.Addr, err)
		}
		if address, ok := ctx.Value(failedMember{}).(*string); ok && err != nil && member.Addr != nil {
			*address = member.Addr.String()
		}
		return err
	}
	config := clientv3.Config{
		Endpoints:   os.Args[7:],
		DialTimeout: timeout,
		DialOptions: []grpc.DialOption{grpc.WithChainUnaryInterceptor(observe)},
		TLS: &tls.Config{
			RootCAs: roots,
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
				pair, err := tls.LoadX509KeyPair(certificate, certificate)
				return &pair, err
			},
		},
	}
	if user != "" {
		config.Username, config.Password = user, os.Args[4]
	}
	return must(clientv3.New(config))
}

// complete repeats an operation until it succeeds, and reports each failure.
func complete(name string, operation func(context.Context) error) {
	for {
		began, address := time.Now(), "unknown"
		ctx, cancel := context.WithTimeout(context.WithValue(context.Background(), failedMember{}, &address), timeout)
		err := operation(ctx)
		cancel()
		if err == nil {
			return
		}
		fmt.Printf("failed %s %f %s: %v\n", address, float64(began.UnixMicro())/1e6, name, err)
	}
}

func write(name string, client *clientv3.Client, pause time.Duration) {
	for ; ; time.Sleep(pause) {
		complete(name, func(ctx context.Context) error {
			put, err := client.Put(ctx, "/app/counter", name)
			if err != nil {
				return err
			}
			got, err := client.Get(ctx, "/app/counter")
			if err == nil && got.Kvs[0].ModRevision < put.Header.Revision {
				log.Fatalf("%s: a read missed the write at revision %d", name, put.Header.Revision)
			}
			return err
		})
		fmt.Println("done", name)
	}
}

func watch(name string, client *clientv3.Client, key string) {
	got := must(client.Get(context.Background(), key))
	fmt.Println("event", name, got.Kvs[0].Version)
	// Without progress notifications, a quiet watch would resume at a compacted revision, as with etcd.
	for response := range client.Watch(context.Background(), key, clientv3.WithRev(got.Header.Revision+1),
		clientv3.WithProgressNotify()) {
		if response.Err() != nil {
			log.Fatalf("%s: %v", name, response.Err())
		}
		for _, event := range response.Events {
			fmt.Println("event", name, event.Kv.Version)
		}
	}
	log.Fatalf("%s: the watch ended", name)
}

func lock(name string, client *clientv3.Client) {
	session := must(concurrency.NewSession(client, concurrency.WithTTL(must(strconv.Atoi(os.Args[5])))))
	go func() {
		<-session.Done()
		log.Fatalf("%s: the lease expired", name)
	}()
	for mutex := concurrency.NewMutex(session, "/app/go-lock"); ; {
		complete(name, mutex.Lock)
		if atomic.AddInt32(&holders, 1) != 1 {
			log.Fatalf("%s: the lock is held twice", name)
		}
		time.Sleep(100 * time.Millisecond)
		atomic.AddInt32(&holders, -1)
		complete(name, mutex.Unlock)
		fmt.Println("done", name)
	}
}

func main() {
	for name, client := range map[string]*clientv3.Client{
		"password":    connect(os.Args[2], "app", false),
		"certificate": connect(os.Args[3], "", false),
	} {
		go write(name+"/requests", client, 50*time.Millisecond)
		go watch(name+"/counter", client, "/app/counter")
		go watch(name+"/quiet", client, "/app/quiet")
		go lock(name+"/lock", client)
	}
	write("sleeper", connect(os.Args[2], "app", true), time.Duration(must(strconv.Atoi(os.Args[6])))*time.Second)
}
