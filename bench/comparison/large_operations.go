// Operations on many keys, and the pause that each causes for another client. This file is part of
// the generator in etcd_load.go, and bench/comparison/full_store.py runs its workloads.
package main

import (
	"context"
	"io"
	"log"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/etcdserver/api/v3rpc/rpctypes"
)

const (
	putEvery      = 20 * time.Millisecond
	largePageSize = 10000 // The largest page that Kubernetes requests.
	longestWait   = 2 * time.Minute
)

// Each function prepares an operation on -keys keys, and returns it.
var largeOperations = map[string]func() func(){
	"list-all": listAll, "sort": sortAll, "backup": backUp, "hash": hashAll, "compact": compact,
	"delete-watched": deleteWatched, "revoke": revokeLease, "delete-all": deleteAll,
}

// measurePause reports the slowest put of a second client during an operation. That client keeps
// writing after the operation, until the caller responds to "end".
func measurePause(operation func()) {
	writer := connect(*endpoints)
	pause("start")
	firstTerm := term()
	stop, slowest := make(chan struct{}), make(chan time.Duration)
	go func() { slowest <- slowestPut(writer, stop) }()
	time.Sleep(5 * putEvery)
	start := time.Now()
	operation()
	result["operation_s"] = time.Since(start).Seconds()
	pause("end")
	close(stop)
	result["pause_s"] = (<-slowest).Seconds()
	result["elections"] = float64(term() - firstTerm)
}

func term() uint64 {
	response, err := client.Get(ctx, "term")
	must(err)
	check(response.Header.RaftTerm > 0, "the response has no term")
	return response.Header.RaftTerm
}

// slowestPut writes until stop is closed. A put that fails is repeated, and all its attempts count.
func slowestPut(writer *clientv3.Client, stop <-chan struct{}) (slowest time.Duration) {
	ticker := time.NewTicker(putEvery)
	defer ticker.Stop()
	for {
		start := time.Now()
		for {
			_, err := writer.Put(ctx, "/writer", value(256, start))
			if err == nil {
				break
			}
			check(time.Since(start) < longestWait, "puts keep failing: %v", err)
			log.Printf("repeating a put: %v", err)
			<-ticker.C
		}
		if took := time.Since(start); took > slowest {
			slowest = took
		}
		select {
		case <-stop:
			return slowest
		case <-ticker.C:
		}
	}
}

func expectKeys(prefix string, expected int) {
	response, err := client.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithCountOnly())
	must(err)
	check(response.Count == int64(expected), "%s has %d keys instead of %d", prefix, response.Count, expected)
}

func listAll() func() {
	return func() {
		listed := len(list(pods, largePageSize))
		check(listed == *keyCount, "listed %d keys", listed)
	}
}

func sortAll() func() {
	newest := name(pods, *keyCount/2)
	_, err := client.Put(ctx, newest, value(*valueBytes, began))
	must(err)
	return func() {
		order := clientv3.WithSort(clientv3.SortByModRevision, clientv3.SortDescend)
		response, err := client.Get(ctx, pods, clientv3.WithPrefix(), order, clientv3.WithLimit(pageSize))
		must(err)
		check(len(response.Kvs) == pageSize, "a sorted page has %d keys", len(response.Kvs))
		check(string(response.Kvs[0].Key) == newest, "%s is not the newest key", response.Kvs[0].Key)
	}
}

func backUp() func() {
	return func() {
		stream, err := client.Snapshot(ctx)
		must(err)
		size, err := io.Copy(io.Discard, stream)
		must(err)
		check(size >= int64(*keyCount**valueBytes), "the backup has only %d bytes", size)
	}
}

func hashAll() func() {
	return func() {
		response, err := client.HashKV(ctx, *endpoints, 0)
		must(err)
		check(response.Hash != 0, "the response has no hash")
	}
}

func compact() func() {
	return func() {
		last := revision()
		_, err := client.Compact(ctx, last, clientv3.WithCompactPhysical())
		must(err)
		watching, cancel := context.WithTimeout(ctx, longestWait)
		defer cancel()
		compacted := (<-client.Watch(watching, "revision", clientv3.WithRev(1))).CompactRevision
		check(compacted >= last, "the history is compacted to %d instead of %d", compacted, last)
	}
}

// deletePrefix accepts a timeout if the keys are gone afterwards. On a slow machine, a server stops
// waiting for a large delete before it has applied it.
func deletePrefix(prefix string) {
	response, err := client.Delete(ctx, prefix, clientv3.WithPrefix())
	if err != rpctypes.ErrTimeout {
		must(err)
		check(response.Deleted == int64(*keyCount), "deleted %d keys", response.Deleted)
	}
	expectKeys(prefix, 0)
}

func deleteAll() func() {
	expectKeys(pods, *keyCount)
	return func() { deletePrefix(pods) }
}

// deleteWatched's operation lasts until a third client has received all events.
func deleteWatched() func() {
	const prefix = "/watched/"
	fill(prefix, *keyCount, *valueBytes)
	watching, cancel := context.WithTimeout(ctx, longestWait)
	responses := connect(*endpoints).Watch(watching, prefix,
		clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithCreatedNotify())
	check((<-responses).Created, "the watch was not created")
	return func() {
		defer cancel()
		deletePrefix(prefix)
		for received := 0; received < *keyCount; {
			response, isOpen := <-responses
			must(response.Err())
			check(isOpen, "the watch ended after %d events", received)
			for _, event := range response.Events {
				isNext := event.Type == clientv3.EventTypeDelete && string(event.Kv.Key) == name(prefix, received)
				check(isNext, "event %d is a %s of %s", received, event.Type, event.Kv.Key)
				check(event.PrevKv != nil && len(event.PrevKv.Value) == *valueBytes, "an event lacks its previous value")
				received++
			}
		}
	}
}

func revokeLease() func() {
	const prefix = "/leased/"
	lease, err := client.Grant(ctx, 3600)
	must(err)
	fill(prefix, *keyCount, *valueBytes, clientv3.WithLease(lease.ID))
	expectKeys(prefix, *keyCount)
	return func() {
		_, err := client.Revoke(ctx, lease.ID)
		must(err)
		expectKeys(prefix, 0)
	}
}
