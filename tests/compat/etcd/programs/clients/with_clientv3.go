// Exercises etcd's Go client, which starts with one endpoint and discovers the other nodes.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
	"go.etcd.io/etcd/pkg/transport"
)

const wait = 60 * time.Second

var answers = bufio.NewScanner(os.Stdin)

func askTo(what string) {
	fmt.Println(what)
	check(answers.Scan(), "the test has ended")
}

func check(isSo bool, what string, details ...interface{}) {
	if !isSo {
		log.Panicln(append([]interface{}{what}, details...)...)
	}
}

func must(err error) {
	if err != nil {
		log.Panicln(err)
	}
}

func connected(endpoint string) *clientv3.Client {
	config := clientv3.Config{
		Endpoints:        []string{"http://" + endpoint},
		AutoSyncInterval: time.Second,
		DialTimeout:      wait,
		Username:         os.Getenv("ETCD_USER"),
		Password:         os.Getenv("ETCD_PASSWORD"),
	}
	if authority := os.Getenv("ETCD_CACERT"); authority != "" {
		tls, err := transport.TLSInfo{TrustedCAFile: authority}.ClientConfig()
		must(err)
		config.TLS, config.Endpoints = tls, []string{"https://" + endpoint}
	}
	client, err := clientv3.New(config)
	must(err)
	return client
}

func store(ctx context.Context, client *clientv3.Client) {
	_, err := client.Put(ctx, "a", "1")
	must(err)
	for _, isFirst := range []bool{true, false} {
		answer, err := client.Txn(ctx).
			If(clientv3.Compare(clientv3.Version("b"), "=", 0)).
			Then(clientv3.OpPut("b", "2")).
			Else(clientv3.OpGet("b")).
			Commit()
		must(err)
		check(answer.Succeeded == isFirst, "whether there was no b")
	}
	found, err := client.Get(ctx, "a", clientv3.WithRange("c"))
	must(err)
	check(found.Count == 2 && string(found.Kvs[1].Value) == "2", "found", found)
}

// A watch, a lease, a lock and an election all survive a node being killed and restarted.
func sessions(ctx context.Context, client *clientv3.Client, other *clientv3.Client) {
	watch := client.Watch(ctx, "watched/", clientv3.WithPrefix())
	lease, err := client.Grant(ctx, 5)
	must(err)
	_, err = client.Put(ctx, "leased", "", clientv3.WithLease(lease.ID))
	must(err)
	renewals, err := client.KeepAlive(ctx, lease.ID)
	must(err)
	session, err := concurrency.NewSession(client)
	must(err)
	lock := concurrency.NewMutex(session, "one")
	must(lock.Lock(ctx))
	election := concurrency.NewElection(session, "leaders")
	must(election.Campaign(ctx, "me"))
	put := func(name string) {
		_, err := client.Put(ctx, "watched/"+name, "")
		must(err)
	}

	put("before")
	askTo("kill")
	put("meanwhile")
	for renewed := time.Now(); time.Since(renewed) < 6*time.Second; {
		_, isOpen := <-renewals
		check(isOpen, "the lease has ended")
	}
	askTo("start")
	put("after")

	var told []string
	for len(told) < 3 {
		answer, isOpen := <-watch
		check(isOpen, "the watch has ended")
		must(answer.Err())
		for _, event := range answer.Events {
			told = append(told, string(event.Kv.Key))
		}
	}
	check(fmt.Sprint(told) == "[watched/before watched/meanwhile watched/after]", "told", told)
	leased, err := client.Get(ctx, "leased")
	must(err)
	check(leased.Count == 1, "the leased key is gone")

	others, err := concurrency.NewSession(other)
	must(err)
	otherLock := concurrency.NewMutex(others, "one")
	soon, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	check(otherLock.Lock(soon) == context.DeadlineExceeded, "two have the lock")
	must(lock.Unlock(ctx))
	must(otherLock.Lock(ctx))
	leader, err := concurrency.NewElection(others, "leaders").Leader(ctx)
	must(err)
	check(string(leader.Kvs[0].Value) == "me", "the leader", leader)
	must(election.Resign(ctx))
	must(session.Close())
	must(others.Close())
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*wait)
	defer cancel()
	client, other := connected(os.Args[1]), connected(os.Args[2])
	for _, each := range []*clientv3.Client{client, other} {
		for len(each.Endpoints()) < len(os.Args[1:]) {
			must(ctx.Err())
			time.Sleep(100 * time.Millisecond)
		}
	}
	store(ctx, client)
	sessions(ctx, client, other)
	must(client.Close())
	must(other.Close())
}
