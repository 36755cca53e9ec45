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

// showAddresses prints who has the virtual addresses, since when and why. A lease that is not renewed
// shows only after a while.
func (e *env) showAddresses(ctx context.Context, store *client.Client) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var first, last map[string]vip.Lease
	_ = store.Watch(ctx, vip.KeyPrefix, func(values map[string]string) {
		last = vip.Leases(values)
		if first == nil {
			first = last
		}
		wait := time.Duration(0)
		for ip, l := range last {
			if l.Holder != "" && l.N == first[ip].N && l.Run == first[ip].Run {
				wait = max(wait, l.Wait())
			}
		}
		if wait == 0 {
			cancel()
		}
		time.AfterFunc(wait, cancel)
	})
	var lines []string
	for ip, l := range last {
		renewed := l.N != first[ip].N || l.Run != first[ip].Run
		lines = append(lines, describeAddress(ip, &l, renewed))
	}
	slices.Sort(lines)
	if len(lines) > 0 {
		fmt.Fprintf(e.out, "\n%s\n", strings.Join(lines, "\n"))
	}
}

// describeAddress returns the line of "pingd status" for a virtual address, and a hint if needed.
func describeAddress(ip string, l *vip.Lease, renewed bool) string {
	const journalHint = "\nhint: journalctl -u pingd -g 'virtual address', on the proxies"
	line, why := "virtual address "+ip+": ", ""
	if l.Why != "" {
		why = " (" + l.Why + ")"
	}
	switch {
	case l.Rival != "":
		return line + "no machine of the cluster, because another one uses it, with the hardware address " + l.Rival + "\nhint: give that machine another address"
	case l.Holder == "" || !renewed:
		return line + "nobody has it" + why + journalHint + "; if it is no longer used: pingd redis-cli DEL " + vip.KeyPrefix + ip
	case l.Pending && l.NotifyError != "":
		return line + "moving to " + l.Holder + ", not complete: " + l.NotifyError + "; retrying" + why + journalHint
	case l.Pending:
		return line + "moving to " + l.Holder + ", not complete: --vip-notify is running" + why
	}
	return line + l.Holder + ", since " + l.Since.Local().Format(time.DateTime) + why
}
