// A load generator on etcd's Go client. It runs one workload, checks the responses and prints the
// result as JSON. bench/comparison/go_client.py builds and runs it.
package main

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"math/rand"
	"os"
	"sort"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
	"go.uber.org/zap"
	"google.golang.org/grpc"
)

const (
	pods        = "/registry/pods/"
	nodeLeases  = "/registry/leases/"
	pageSize    = 500
	lockCount   = 8
	windowBytes = 16 << 20
	// The Kubernetes workload.
	nodeCount      = 5000
	nodeLeaseBytes = 512
	renewalsPerS   = nodeCount / 10
	podChangesPerS = 100
	compactEvery   = 10 * time.Second
)

var (
	endpoints  = flag.String("endpoints", "", "comma-separated URLs of all nodes")
	load       = flag.String("load", "", "the workload")
	clients    = flag.Int("clients", 1, "goroutines, each with one request in flight")
	seconds    = flag.Float64("seconds", 3, "the duration")
	keyCount   = flag.Int("keys", 20000, "the number of pods")
	valueBytes = flag.Int("value-bytes", 2048, "the size of a pod")

	ctx    = context.Background()
	began  = time.Now()
	client *clientv3.Client
)

// A workload prepares itself, and returns the operation to repeat and a final check.
type workload func() (operation func(worker, number int), finish func())

var workloads = map[string]workload{
	"put": puts, "get": gets, "update": updates, "list": lists, "lease": leases, "mutex": mutexes,
	"mix": mixes,
}

var result = map[string]float64{}

func main() {
	flag.Parse()
	client = connect(strings.Split(*endpoints, ",")...)
	switch prepare, isKnown := workloads[*load]; {
	case *load == "fill":
		fill(pods, *keyCount, *valueBytes)
		fill(nodeLeases, nodeCount, nodeLeaseBytes)
	case *load == "fill-pods":
		fill(pods, *keyCount, *valueBytes)
	case *load == "count-pods":
		expectKeys(pods, *keyCount)
	case largeOperations[*load] != nil:
		measurePause(largeOperations[*load]())
	case *load == "kubernetes":
		kubernetes()
	case isKnown:
		operation, finish := prepare()
		closedLoop(operation)
		finish()
	default:
		log.Fatalf("unknown load %q", *load)
	}
	must(json.NewEncoder(os.Stdout).Encode(result))
}

func connect(urls ...string) *clientv3.Client {
	logging := zap.NewProductionConfig()
	logging.Level.SetLevel(zap.WarnLevel)
	config := clientv3.Config{Endpoints: urls, DialTimeout: 10 * time.Second, LogConfig: &logging}
	if *load == "list" || *load == "list-all" {
		// If gRPC 1.33 enlarges its window while it opens a stream, that stream keeps the old limit,
		// and a large response fails with "unexpected EOF". So start with the largest window.
		config.DialOptions = []grpc.DialOption{grpc.WithInitialWindowSize(windowBytes), grpc.WithInitialConnWindowSize(windowBytes)}
	}
	connected, err := clientv3.New(config)
	must(err)
	_, err = connected.Get(ctx, "connect")
	must(err)
	return connected
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func check(isTrue bool, format string, details ...interface{}) {
	if !isTrue {
		log.Fatalf(format, details...)
	}
}

func name(prefix string, number int) string { return fmt.Sprintf("%s%07d", prefix, number) }

var noise = func() []byte {
	bytes := make([]byte, 1<<16)
	rand.Read(bytes)
	return bytes
}()

// value returns binary data like a Kubernetes object. It carries the time at which it was due.
func value(size int, due time.Time) string {
	bytes := append([]byte("k8s\x00"), noise[:size-4]...)
	binary.BigEndian.PutUint64(bytes[4:], uint64(due.Sub(began)))
	return string(bytes)
}

func dueTime(value []byte) time.Time {
	return began.Add(time.Duration(binary.BigEndian.Uint64(value[4:])))
}

func revision() int64 {
	response, err := client.Get(ctx, "revision")
	must(err)
	return response.Header.Revision
}

func inParallel(count int, work func(worker int)) {
	var group sync.WaitGroup
	for worker := 0; worker < count; worker++ {
		group.Add(1)
		go func(worker int) { defer group.Done(); work(worker) }(worker)
	}
	group.Wait()
}

type latencies struct {
	sync.Mutex
	all []time.Duration
}

func (l *latencies) addSince(start time.Time) {
	took := time.Since(start)
	l.Lock()
	l.all = append(l.all, took)
	l.Unlock()
}

func (l *latencies) quantileMs(quantile float64) float64 {
	sort.Slice(l.all, func(i, j int) bool { return l.all[i] < l.all[j] })
	return l.all[int(quantile*float64(len(l.all)-1))].Seconds() * 1000
}

// measure runs the timed part. It reports both ends, so that the caller can sample CPU time, and
// waits for a line on standard input each time.
func measure(run func(end time.Time, requests *latencies)) {
	var requests latencies
	pause("start")
	start := time.Now()
	run(start.Add(time.Duration(*seconds*float64(time.Second))), &requests)
	result["seconds"] = time.Since(start).Seconds()
	pause("end")
	result["requests"] = float64(len(requests.all))
	result["p50_ms"], result["p99_ms"] = requests.quantileMs(0.5), requests.quantileMs(0.99)
}

func pause(event string) {
	fmt.Println(event)
	fmt.Scanln()
}

// closedLoop repeats an operation. No two workers use the same key number.
func closedLoop(operation func(worker, number int)) {
	measure(func(end time.Time, requests *latencies) {
		inParallel(*clients, func(worker int) {
			for time.Now().Before(end) {
				start := time.Now()
				operation(worker, rand.Intn(*keyCount / *clients)**clients+worker)
				requests.addSince(start)
			}
		})
	})
}

func fill(prefix string, count, size int, options ...clientv3.OpOption) {
	const batch, workers = 100, 4
	inParallel(workers, func(worker int) {
		for first := worker * batch; first < count; first += workers * batch {
			var puts []clientv3.Op
			for number := first; number < first+batch && number < count; number++ {
				puts = append(puts, clientv3.OpPut(name(prefix, number), value(size, began), options...))
			}
			_, err := client.Txn(ctx).Then(puts...).Commit()
			must(err)
		}
	})
}

// expectRevisions returns a check that each request since this call made so many revisions.
func expectRevisions(perRequest int64) func() {
	before := revision()
	return func() {
		made, expected := revision()-before, perRequest*int64(result["requests"])
		check(made == expected, "%d revisions instead of %d", made, expected)
	}
}

func puts() (func(int, int), func()) {
	return func(_, number int) {
		_, err := client.Put(ctx, name("/put/", number), value(256, began))
		must(err)
	}, expectRevisions(1)
}

func gets() (func(int, int), func()) {
	return func(_, number int) {
		response, err := client.Get(ctx, name(pods, number))
		must(err)
		check(len(response.Kvs) == 1 && len(response.Kvs[0].Value) == *valueBytes, "wrong value")
	}, expectRevisions(0)
}

// mixes alternates at random between puts and linearizable gets, and reports the gets' latency.
func mixes() (func(int, int), func()) {
	put, _ := puts()
	get, _ := gets()
	var reads latencies
	before := revision()
	operation := func(worker, number int) {
		if rand.Intn(2) == 0 {
			put(worker, number)
			return
		}
		start := time.Now()
		get(worker, number)
		reads.addSince(start)
	}
	return operation, func() {
		made, expected := revision()-before, int64(result["requests"])-int64(len(reads.all))
		check(made == expected, "%d revisions instead of %d", made, expected)
		result["read_p50_ms"] = reads.quantileMs(0.5)
	}
}

func lists() (func(int, int), func()) {
	end := clientv3.WithRange(clientv3.GetPrefixRangeEnd(pods))
	return func(_, number int) {
		first := name(pods, number%(*keyCount-pageSize))
		response, err := client.Get(ctx, first, end, clientv3.WithLimit(pageSize))
		must(err)
		check(len(response.Kvs) == pageSize && response.More, "a page has %d keys", len(response.Kvs))
	}, expectRevisions(0)
}

func leases() (func(int, int), func()) {
	return func(_, number int) {
		lease, err := client.Grant(ctx, 60)
		must(err)
		_, err = client.Put(ctx, name("/leased/", number), value(256, began), clientv3.WithLease(lease.ID))
		must(err)
		_, err = client.Revoke(ctx, lease.ID)
		must(err)
	}, expectRevisions(2)
}

func mutexes() (func(int, int), func()) {
	var holders [lockCount]int32
	sessions := make([]*concurrency.Session, *clients)
	inParallel(*clients, func(worker int) {
		session, err := concurrency.NewSession(client)
		must(err)
		sessions[worker] = session
	})
	checkRevisions := expectRevisions(2)
	operation := func(worker, _ int) {
		lock := worker % lockCount
		mutex := concurrency.NewMutex(sessions[worker], name("/locks/", lock))
		must(mutex.Lock(ctx))
		check(atomic.AddInt32(&holders[lock], 1) == 1, "lock %d has two holders", lock)
		atomic.AddInt32(&holders[lock], -1)
		must(mutex.Unlock(ctx))
	}
	return operation, func() {
		checkRevisions()
		inParallel(*clients, func(worker int) { must(sessions[worker].Close()) })
	}
}

// A cache holds the mod revisions of a prefix, as the API server's cache does.
type cache struct {
	prefix    string
	size      int
	revisions []int64
}

func newCache(prefix string, size int) *cache {
	return &cache{prefix, size, list(prefix, pageSize, clientv3.WithKeysOnly())}
}

// list reads a prefix in pages at one revision, and returns the mod revisions.
func list(prefix string, limit int64, options ...clientv3.OpOption) (revisions []int64) {
	end := clientv3.WithRange(clientv3.GetPrefixRangeEnd(prefix))
	options = append(options, end, clientv3.WithLimit(limit), clientv3.WithRev(revision()))
	for first, more := prefix, true; more; {
		page, err := client.Get(ctx, first, options...)
		must(err)
		for _, kv := range page.Kvs {
			revisions, first = append(revisions, kv.ModRevision), string(kv.Key)+"\x00"
		}
		more = page.More
	}
	return revisions
}

// update is the API server's transaction: put if the revision is unchanged, else read.
func (c *cache) update(number int, due time.Time) {
	key := name(c.prefix, number)
	response, err := client.Txn(ctx).
		If(clientv3.Compare(clientv3.ModRevision(key), "=", c.revisions[number])).
		Then(clientv3.OpPut(key, value(c.size, due))).
		Else(clientv3.OpGet(key)).
		Commit()
	must(err)
	check(response.Succeeded, "%s changed unexpectedly", key)
	c.revisions[number] = response.Header.Revision
}

// watchEachNode watches /registry/ through every node. The returned function waits until each
// watcher has received every revision, once and in order.
func watchEachNode() func() {
	var delays latencies
	urls, first := strings.Split(*endpoints, ","), revision()
	seen := make([]int64, len(urls))
	for watcher, url := range urls {
		seen[watcher] = first
		responses := connect(url).Watch(ctx, "/registry/",
			clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithRev(first+1))
		go func(last *int64) {
			for response := range responses {
				must(response.Err())
				for _, event := range response.Events {
					delays.addSince(dueTime(event.Kv.Value))
					check(event.PrevKv != nil, "an event lacks its previous value")
					check(atomic.AddInt64(last, 1) == event.Kv.ModRevision, "events are out of order")
				}
			}
		}(&seen[watcher])
	}
	return func() {
		last, deadline := revision(), time.Now().Add(time.Minute)
		for watcher := range seen {
			for atomic.LoadInt64(&seen[watcher]) < last {
				check(time.Now().Before(deadline), "a watcher misses events")
				time.Sleep(time.Millisecond)
			}
		}
		result["watch_p99_ms"] = delays.quantileMs(0.99)
	}
}

func updates() (func(int, int), func()) {
	cached := newCache(pods, *valueBytes)
	return func(_, number int) { cached.update(number, time.Now()) }, watchEachNode()
}

// kubernetes writes at fixed rates. Latency counts from when a write was due, so a stall counts
// against every write that it delays. Meanwhile it compacts, and lists all pods once.
func kubernetes() {
	caches := []*cache{newCache(nodeLeases, nodeLeaseBytes), newCache(pods, *valueBytes)}
	ratesPerS := []int{renewalsPerS, podChangesPerS}
	awaitWatchers := watchEachNode()
	measure(func(end time.Time, requests *latencies) {
		var compactable sync.RWMutex // A list must not lose its revision.
		inParallel(4, func(task int) {
			switch task {
			case 0, 1:
				updateAtRate(caches[task], ratesPerS[task], end, requests)
			case 2:
				compactable.RLock()
				defer compactable.RUnlock()
				start := time.Now()
				listed := len(list(pods, pageSize))
				check(listed == *keyCount, "listed %d pods", listed)
				result["list_s"] = time.Since(start).Seconds()
			case 3:
				for old := revision(); time.Until(end) > compactEvery; old = revision() {
					time.Sleep(compactEvery)
					compactable.Lock()
					_, err := client.Compact(ctx, old)
					compactable.Unlock()
					must(err)
				}
			}
		})
	})
	awaitWatchers()
}

func updateAtRate(cached *cache, perS int, end time.Time, requests *latencies) {
	var group sync.WaitGroup
	busy := make([]sync.Mutex, len(cached.revisions))
	interval, number := time.Second/time.Duration(perS), rand.Intn(len(busy))
	for due := time.Now(); due.Before(end); due = due.Add(interval) {
		time.Sleep(time.Until(due))
		number = (number + 7) % len(busy)
		group.Add(1)
		go func(number int, due time.Time) {
			defer group.Done()
			busy[number].Lock()
			defer busy[number].Unlock()
			cached.update(number, due)
			requests.addSince(due)
		}(number, due)
	}
	group.Wait()
}
