//go:build e2e

package main

import (
	"context"
	"fmt"
	"net/netip"
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"pingd/integration/testkit/procs"
)

// watchVIP watches an IPv4 address from a network namespace until ctx is done. One goroutine
// records which machines answer ARP requests on eth0 and eth1, which lead to the network's two
// switches. Another goroutine records when connections succeed.
func watchVIP(ctx context.Context, namespace, address string) (*vipWatcher, error) {
	ip, err := netip.ParseAddr(address)
	if err != nil {
		return nil, err
	}
	w := &vipWatcher{}
	// goInNamespace runs f in a new goroutine whose thread has entered the namespace, and waits
	// until f calls ready. The thread stays locked, so it exits with the goroutine.
	goInNamespace := func(f func(ready func(error))) error {
		result := make(chan error, 1)
		go func() {
			runtime.LockOSThread()
			ns, err := unix.Open("/run/netns/"+namespace, unix.O_RDONLY|unix.O_CLOEXEC, 0)
			if err == nil {
				err = unix.Setns(ns, unix.CLONE_NEWNET)
				_ = unix.Close(ns)
			}
			if err != nil {
				result <- fmt.Errorf("enter namespace %s: %w", namespace, err)
				return
			}
			f(func(err error) { result <- err })
		}()
		return <-result
	}
	err = goInNamespace(func(ready func(error)) {
		n, err := procs.OpenNeighbours("eth0", "eth1")
		ready(err)
		if err != nil {
			return
		}
		defer n.Close()
		for ctx.Err() == nil {
			at := time.Now()
			w.recordARPReplies(at, n.Ask(ip, vipProbeInterval))
		}
	})
	if err != nil {
		return nil, err
	}
	return w, goInNamespace(func(ready func(error)) {
		ready(nil)
		for ctx.Err() == nil {
			at := time.Now()
			if isReachable(ip) {
				w.recordConnection(at)
			}
			time.Sleep(vipProbeInterval - time.Since(at))
		}
	})
}

// isReachable reports whether a machine responds to a connection attempt on port 80. A refusal
// counts as a response.
func isReachable(ip netip.Addr) bool {
	s, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(s)
	_ = unix.SetsockoptLinger(s, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1}) // no TIME_WAIT
	if err := unix.Connect(s, &unix.SockaddrInet4{Port: 80, Addr: ip.As4()}); err == nil || err == unix.ECONNREFUSED {
		return true
	}
	poll := []unix.PollFd{{Fd: int32(s), Events: unix.POLLOUT}}
	if n, err := unix.Poll(poll, int(vipProbeInterval.Milliseconds())); n != 1 || err != nil {
		return false
	}
	code, err := unix.GetsockoptInt(s, unix.SOL_SOCKET, unix.SO_ERROR)
	return err == nil && (code == 0 || code == int(unix.ECONNREFUSED))
}
