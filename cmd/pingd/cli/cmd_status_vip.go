package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"pingd/kv/client"
	"pingd/proxy/vip"
)

// showVirtualAddresses prints which machine holds each virtual IP address, since when and why. A
// machine holds an address as long as it renews the address's lease, a key in the store.
//
// A lease stays in the store when its holder dies, so the lease alone does not show that the
// address is held. This function therefore watches the leases until each has been renewed or its
// renewal is overdue.
func (e *env) showVirtualAddresses(ctx context.Context, store *client.Client) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	// Every renewal changes a lease's counter N or, after a restart of its holder, its Run.
	var first, last map[string]vip.Lease // the leases at the first and the latest notification
	_ = store.Watch(ctx, vip.KeyPrefix, func(values map[string]string) {
		last = vip.Leases(values)
		if first == nil {
			first = last
		}
		// Wait is how long a lease may stay unchanged before another machine may take it. Keep watching
		// for that long if a holder has not renewed its lease yet.
		wait := time.Duration(0)
		for ip, lease := range last {
			if lease.Holder != "" && lease.N == first[ip].N && lease.Run == first[ip].Run {
				wait = max(wait, lease.Wait())
			}
		}
		if wait == 0 {
			cancel()
		}
		time.AfterFunc(wait, cancel)
	})
	var lines []string
	for ip, lease := range last {
		renewed := lease.N != first[ip].N || lease.Run != first[ip].Run
		lines = append(lines, describeAddress(ip, &lease, renewed))
	}
	slices.Sort(lines)
	if len(lines) > 0 {
		fmt.Fprintf(e.out, "\n%s\n", strings.Join(lines, "\n"))
	}
}

// describeAddress returns the line that "pingd status" prints for a virtual address, with a hint if
// there is a problem. renewed says whether the lease was seen to be renewed.
func describeAddress(ip string, lease *vip.Lease, renewed bool) string {
	const journalHint = "\nhint: journalctl -u pingd -g 'virtual address', on the proxies"
	line, why := "virtual address "+ip+": ", ""
	if lease.Why != "" {
		why = " (" + lease.Why + ")"
	}
	switch {
	case lease.Rival != "":
		return line + "not held by the cluster, because another machine uses it, with the MAC address " + lease.Rival + "\nhint: give that machine another address"
	case lease.Holder == "" || !renewed:
		return line + "not held by any machine" + why + journalHint + "; if it is no longer used: pingd redis-cli DEL " + vip.KeyPrefix + ip
	case lease.Pending && lease.NotifyError != "": // Pending: the holder's --vip-notify command has not succeeded yet
		return line + "moving to " + lease.Holder + ", not complete: " + lease.NotifyError + "; retrying" + why + journalHint
	case lease.Pending:
		return line + "moving to " + lease.Holder + ", not complete: --vip-notify is running" + why
	}
	return line + lease.Holder + ", since " + lease.Since.Local().Format(time.DateTime) + why
}
