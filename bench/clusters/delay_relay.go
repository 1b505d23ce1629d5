// A TCP relay that delays all bytes in both directions. bench/clusters/zones.py builds and runs it.
//
// Usage: delay_relay DELAY LISTEN=TARGET...
package main

import (
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"runtime"
	"strings"
	"syscall"
	"time"
	"unsafe"
)

type chunk struct {
	due   time.Time
	bytes []byte
}

func main() {
	runtime.GOMAXPROCS(1) // More threads would only take CPU time from the nodes.
	delay, err := time.ParseDuration(os.Args[1])
	must(err)
	for _, route := range os.Args[2:] {
		address, target, _ := strings.Cut(route, "=")
		listener, err := net.Listen("tcp", address)
		must(err)
		go serve(listener, target, delay)
	}
	fmt.Println("ready")
	io.Copy(io.Discard, os.Stdin) // Exit when the parent does.
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func serve(listener net.Listener, target string, delay time.Duration) {
	for {
		caller, err := listener.Accept()
		must(err)
		callee, err := net.Dial("tcp", target)
		if err != nil { // The node has not started yet, and the caller will retry.
			caller.Close()
			continue
		}
		go relay(caller, callee, delay)
		go relay(callee, caller, delay)
	}
}

// relay copies one direction. Chunks are delayed independently, so throughput is not limited.
func relay(from, to net.Conn, delay time.Duration) {
	chunks := make(chan chunk, 1024)
	go func() {
		defer close(chunks)
		buffer := make([]byte, 1<<16)
		for {
			count, err := from.Read(buffer)
			if err != nil {
				return
			}
			chunks <- chunk{time.Now().Add(delay), append([]byte(nil), buffer[:count]...)}
		}
	}()
	defer to.Close()
	alarm := newAlarm()
	defer alarm.Close()
	for next := range chunks {
		alarm.sleepUntil(next.due)
		if _, err := to.Write(next.bytes); err != nil {
			from.Close() // This ends the reader, and with it this loop.
		}
	}
}

// An alarm is a timerfd. Go's own timers can be up to a millisecond late in an idle process.
type alarm struct {
	*os.File
	descriptor uintptr
}

func newAlarm() alarm {
	const monotonic = 1
	descriptor, _, errno := syscall.Syscall(syscall.SYS_TIMERFD_CREATE, monotonic, syscall.O_NONBLOCK, 0)
	if errno != 0 {
		log.Fatal(errno)
	}
	return alarm{os.NewFile(descriptor, "timerfd"), descriptor}
}

func (a alarm) sleepUntil(due time.Time) {
	wait := time.Until(due)
	if wait <= 0 {
		return
	}
	setting := [2]syscall.Timespec{1: syscall.NsecToTimespec(int64(wait))} // interval, first expiry
	_, _, errno := syscall.RawSyscall6(
		syscall.SYS_TIMERFD_SETTIME, a.descriptor, 0, uintptr(unsafe.Pointer(&setting)), 0, 0, 0)
	if errno != 0 {
		log.Fatal(errno)
	}
	_, err := a.Read(make([]byte, 8))
	must(err)
}
