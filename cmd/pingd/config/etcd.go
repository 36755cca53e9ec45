package config

import (
	"slices"
	"strings"
	"time"

	"pingd/kv/engine/mvcc"
	"pingd/kv/spec"
)

// etcdAddrExample is the usual value of --etcd-addr, which hints show in place of its default.
const etcdAddrExample = ":2379"

// The limits of the age in --etcd-history.
const (
	minEtcdHistoryAge = time.Second
	maxEtcdHistoryAge = 365 * 24 * time.Hour
)

// ServesEtcd reports whether this process serves etcd's API.
func (o *Options) ServesEtcd() bool {
	return o.Starts(Store) && slices.ContainsFunc(o.EtcdAddr, func(addr string) bool { return addr != Off })
}

// EtcdSettings returns the settings that this store gives the etcd keyspace of its cluster. A limit
// that is not set is zero, which keeps the cluster's value.
func (o *Options) EtcdSettings() mvcc.Settings {
	var s mvcc.Settings
	s.Quota, _ = parseSize(o.EtcdQuota)
	s.HistoryAge, s.HistoryBytes, _ = parseEtcdHistory(o.EtcdHistory)
	for _, prefix := range []string{defaultOf("prefix"), o.Prefix} {
		// A registry among pingd's own keys is out of the reach of applications, and must stay so.
		if !strings.HasPrefix(prefix, spec.StatePrefix) && !slices.Contains(s.Bridged, prefix) {
			s.Bridged = append(s.Bridged, prefix)
		}
	}
	return s
}

// parseEtcdHistory parses an age, a size, or both with a comma between them. If text is invalid,
// rule says why.
func parseEtcdHistory(text string) (age time.Duration, bytes int64, rule string) {
	const syntax = "must be a duration such as 30m or 24h, a size in mb or gb, or both"
	if text == "" {
		return 0, 0, ""
	}
	for part := range strings.SplitSeq(text, ",") {
		part = strings.ToLower(strings.TrimSpace(part))
		// Only a unit that ends in b makes a size, because 5m and a bare number would be ambiguous.
		size, isSize := parseSize(part)
		isSize = isSize && strings.HasSuffix(part, "b")
		duration, err := time.ParseDuration(part)
		switch {
		case isSize && bytes == 0:
			if size < minMemoryLimit {
				return 0, 0, "the size must be at least 1mb"
			}
			bytes = size
		case err == nil && age == 0:
			if duration < minEtcdHistoryAge || duration > maxEtcdHistoryAge {
				return 0, 0, "the duration must be from " + formatDuration(minEtcdHistoryAge) + " to " + formatDuration(maxEtcdHistoryAge)
			}
			age = duration
		default:
			return 0, 0, syntax
		}
	}
	return age, bytes, ""
}

// checkEtcd validates the limits of the etcd keyspace. checkListeners validates the address.
func (v *validator) checkEtcd() {
	o := v.options
	if !o.Starts(Store) {
		return
	}
	if o.EtcdQuota != "" {
		switch bytes, ok := parseSize(o.EtcdQuota); {
		case !ok:
			v.invalid("etcd-quota", o.EtcdQuota, "must be a whole number with a unit: kb, mb or gb", "2gb")
		case bytes == 0:
			v.invalid("etcd-quota", o.EtcdQuota, "must be at least 1mb; leave it out to keep the cluster's quota", "2gb")
		case bytes < minMemoryLimit:
			v.invalid("etcd-quota", o.EtcdQuota, "must be at least 1mb", suggestSize(o.EtcdQuota))
		}
	}
	if _, _, rule := parseEtcdHistory(o.EtcdHistory); rule != "" {
		v.invalid("etcd-history", o.EtcdHistory, rule, "1h,64mb")
	}
	if o.ServesEtcd() {
		return
	}
	// The environment or a file may be shared with stores that serve the API.
	for _, f := range []struct{ flag, value string }{{"etcd-quota", o.EtcdQuota}, {"etcd-history", o.EtcdHistory}} {
		if at, ok := o.Given[f.flag]; ok && at.Kind == FromFlag {
			v.report(v.format(f.flag, f.value), "has no effect while etcd's API is off", "--etcd-addr="+etcdAddrExample)
		}
	}
}

// addrOfEtcdURL returns the address in a URL of etcd's --listen-client-urls, or an example if it has
// no valid address. ok is false if text is not a URL.
func addrOfEtcdURL(text string) (addr string, ok bool) {
	_, addr, ok = strings.Cut(text, "://")
	addr = strings.TrimSuffix(addr, "/")
	if checkAddr(addr) != "" {
		addr = etcdAddrExample
	}
	return addr, ok
}
