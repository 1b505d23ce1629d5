// Keeps many leases alive from one etcd client, and reports how many it lost.
// bench/scale/many_leases.py builds and runs it.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/clientv3"
)

const granters = 100

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	endpoint := flag.String("endpoint", "", "the address of one node")
	count := flag.Int64("leases", 100000, "the number of leases")
	ttl := flag.Int64("ttl", 30, "their TTL in seconds")
	duration := flag.Duration("duration", 90*time.Second, "how long to keep them once granted")
	flag.Parse()
	ctx := context.Background()
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{*endpoint}, DialTimeout: 30 * time.Second})
	check(err)

	var started, renewals, lost int64
	var granting sync.WaitGroup
	for i := 0; i < granters; i++ {
		granting.Add(1)
		go func() {
			defer granting.Done()
			for atomic.AddInt64(&started, 1) <= *count {
				lease, err := client.Grant(ctx, *ttl)
				check(err)
				responses, err := client.KeepAlive(ctx, lease.ID)
				check(err)
				go func() {
					for range responses {
						atomic.AddInt64(&renewals, 1)
					}
					atomic.AddInt64(&lost, 1) // It has expired, or no response came within its TTL.
				}()
			}
		}()
	}
	granting.Wait()
	fmt.Println("granted")
	before := atomic.LoadInt64(&renewals)
	time.Sleep(*duration)
	responses := atomic.LoadInt64(&renewals) - before
	alive, err := client.Leases(ctx)
	check(err)
	fmt.Println(len(alive.Leases), atomic.LoadInt64(&lost), responses)
}
