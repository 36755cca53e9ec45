package importer

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Each member of an etcd cluster becomes a store with --etcd-addr. The service keeps its name, its
// networks and its published ports, so its clients need no change.
//
// A single etcd next to a Redis is different. The stores that replace Redis also take etcd's place,
// and its names become their aliases. The registry, the proxies and the monitor then belong to one
// cluster. canShareStore lists the conditions.

const defaultEtcdPort = "2379"

// etcdMember describes a service that runs etcd.
type etcdMember struct {
	config  etcdConfig
	ports   []string   // the ports for clients
	cluster []*service // all members in the file, including this member
}

// readEtcdServices reads the settings of all etcd services, and groups the services into clusters.
func (c *composeFile) readEtcdServices() {
	clusters := map[string][]*service{}
	for _, s := range c.services {
		if s.is != anEtcd {
			continue
		}
		config := c.readEtcdConfig(s)
		s.etcd = &etcdMember{config: config, ports: config.clientPorts(s.child("image").value + s.docker)}
		id := cmp.Or(config["discovery"].raw, config["discovery-srv"].raw, config["discovery-token"].raw, "service "+s.key)
		if len(config.initialMembers()) > 1 {
			id = config["initial-cluster"].value
			id = strings.Join(slices.Sorted(strings.SplitSeq(id, ",")), ",")
		}
		clusters[id] = append(clusters[id], s)
	}
	for _, members := range clusters {
		secret := ""
		for _, s := range members {
			secret = cmp.Or(secret, s.etcd.secret())
		}
		for _, s := range members {
			s.etcd.cluster, s.secret = members, secret
		}
	}
	for _, s := range c.services {
		if s.is == anEtcd && c.sharedEtcd == nil && c.canShareStore(s) {
			c.sharedEtcd, s.gone = s, true
		}
	}
}

// secret returns the value of PINGD_SECRET for the member's store, or "" if etcd let everybody in.
// If etcd was protected in a way that cannot be translated, Compose asks for the variable, so that
// the store does not start unprotected.
func (m *etcdMember) secret() string {
	if password, ok := m.config["root-password"]; ok {
		return password.raw
	}
	_, hasPasswordFile := m.config["root-password-file"]
	if hasPasswordFile || m.config.isTrue("client-cert-auth") || m.config["trusted-ca-file"].value != "" {
		return "${PINGD_SECRET:?the password of the stores that replace etcd}"
	}
	return ""
}

// canShareStore reports whether the stores that replace Redis can replace an etcd service too,
// without a change for the clients of either service.
func (c *composeFile) canShareStore(s *service) bool {
	store := c.store
	if store == nil || len(s.etcd.cluster) > 1 || store.secret != "" || s.secret != "" {
		return false
	}
	// Only one container can have a published port, so publishing would cost the stores their replicas.
	if s.child("ports").key != "" && store.child("ports").key == "" {
		return false
	}
	for _, key := range []string{"networks", "network_mode", "profiles"} {
		if s.child(key).key != "" || store.child(key).key != "" {
			return false
		}
	}
	return !slices.ContainsFunc(c.services, func(other *service) bool {
		return unquote(other.child("network_mode").value) == "service:"+s.key
	})
}

// firstEtcd returns a service that replaces etcd and that s can reach, or nil.
func (c *composeFile) firstEtcd(s *service) *service {
	for _, other := range c.services {
		if other.is == anEtcd && !other.gone && s.sharesNetwork(other) {
			return other
		}
	}
	return nil
}

// joinList returns the value of PINGD_JOIN for the cluster of a store.
func (s *service) joinList() string {
	if s.is != anEtcd {
		return s.key
	}
	var names []string
	for _, member := range s.etcd.cluster {
		names = append(names, member.key)
	}
	return strings.Join(names, ",")
}

// etcdService returns the store that replaces one member of an etcd cluster.
func (c *composeFile) etcdService(s *service) []string {
	variables := []string{"PINGD_NAME: " + s.key}
	if members := len(s.etcd.cluster); members > 1 {
		variables = append(variables, "PINGD_ADVERTISE: "+s.key, "PINGD_EXPECT: \""+strconv.Itoa(members)+"\"")
	}
	text := slices.Insert(c.head(s, "store"), 4, shifted(variables, max(0, s.indent)+4)...)
	text = append(text, c.portsBlock(s, c.etcdPorts(s))...)
	text = append(text, c.indent(s, 2)+"volumes: [\""+s.volume()+":/data\"]")
	return append(text, c.command(s, c.etcdSettings(s))...)
}

func (c *composeFile) portsBlock(s *service, ports []portMapping) []string {
	if len(ports) == 0 {
		return nil
	}
	var items []string
	for _, m := range ports {
		items = append(items, strconv.Quote(m.published+m.target))
	}
	return []string{c.indent(s, 2) + "ports: [" + strings.Join(items, ", ") + "]"}
}

// etcdPorts returns the published ports of an etcd service that lead to a client port.
func (c *composeFile) etcdPorts(s *service) (kept []portMapping) {
	var dropped []string
	for _, m := range c.portMappings(s) {
		first, last, isRange := strings.Cut(m.target, "-")
		isClientPort := slices.ContainsFunc(s.etcd.ports, func(port string) bool {
			return port == m.target || isRange && len(port) == len(first) && first <= port && port <= last
		})
		if isClientPort || strings.Contains(m.target, "$") {
			kept = append(kept, m)
		} else {
			dropped = append(dropped, m.target)
		}
	}
	if dropped != nil {
		c.note(s.key + ": these ports are no longer published, because etcd served no clients on them: " + strings.Join(dropped, ", "))
	}
	return kept
}

// etcdNeedless are the settings of etcd that need no counterpart, or that are translated elsewhere.
// They describe the cluster's own traffic, etcd's storage engine and its logs.
var etcdNeedless = words(`name data-dir wal-dir config-file addr bind-addr listen-client-urls listen-client-http-urls advertise-client-urls
	heartbeat-interval election-timeout snapshot-count max-snapshots max-wals strict-reconfig-check pre-vote auto-compaction-mode
	enable-v2 enable-grpc-gateway enable-pprof debug logger metrics unsupported-arch api root-password allow-none-authentication
	listen-peer-urls auth-token auth-token-ttl bcrypt-cost disable-prestop disable-store-member-id on-k8s key-file`)

var etcdNeedlessPrefixes = []string{"initial-", "discovery", "peer-", "log-", "backend-", "grpc-keepalive-"}

const etcdTLSHint = "the stores serve plain HTTP until they have --tls-cert, --tls-key and --tls-ca, which also apply to their other ports (docs/security.md)"

// etcdSettings translates the settings of an etcd service, and reports what it cannot translate.
func (c *composeFile) etcdSettings(s *service) []Setting {
	config := s.etcd.config
	settings := []Setting{{"etcd-addr", ":" + strings.Join(s.etcd.ports, ",:")}}
	for _, name := range slices.Sorted(maps.Keys(config)) {
		setting := config[name]
		switch {
		case name == "listen-client-urls" && strings.Contains(setting.value, "https://"):
			c.miss(setting.at, setting.label+" with https", etcdTLSHint)
		case etcdNeedless[name] || slices.ContainsFunc(etcdNeedlessPrefixes, func(p string) bool { return strings.HasPrefix(name, p) }):
		case setting.value == "false" || setting.value == "0" || setting.value == "no":
		case name == "quota-backend-bytes":
			settings = append(settings, Setting{"etcd-quota", setting.raw})
		case name == "auto-compaction-retention":
			if config["auto-compaction-mode"].value == "revision" {
				c.note(s.key + ": the stores keep old revisions for an hour, not a number of revisions; --etcd-history sets the time")
			} else if _, err := strconv.Atoi(setting.value); err == nil {
				settings = append(settings, Setting{"etcd-history", setting.raw + "h"})
			} else {
				settings = append(settings, Setting{"etcd-history", setting.raw})
			}
		case name == "cert-file" || name == "auto-tls":
			c.miss(setting.at, setting.label, etcdTLSHint)
		case name == "client-cert-auth" || name == "trusted-ca-file":
			c.miss(setting.at, setting.label, "--tls-ca with --tls-auth-clients=yes asks for client certificates; until then the stores ask for PINGD_SECRET")
		case name == "root-password-file":
			c.miss(setting.at, setting.label, "set PINGD_SECRET to the password, or mount the file and name it in --secret-file")
		case name == "max-request-bytes" || name == "max-txn-ops":
			c.miss(setting.at, setting.label, "the stores have etcd's default limits: 1.5 MiB for a request, and 128 operations in a transaction")
		case name == "listen-metrics-urls":
			c.miss(setting.at, setting.label, "the stores serve /metrics and /healthz on port 19999")
		default:
			c.miss(setting.at, setting.label, "the stores have no such setting")
		}
	}
	c.reportEtcdService(s)
	return settings
}

// reportEtcdService reports what the user must do apart from the settings.
func (c *composeFile) reportEtcdService(s *service) {
	config, cluster := s.etcd.config, s.etcd.cluster
	if listed := len(config.initialMembers()); listed > len(cluster) {
		c.miss(config["initial-cluster"].at, config["initial-cluster"].label,
			"it lists "+strconv.Itoa(listed)+" members, and this file has "+strconv.Itoa(len(cluster))+": docs/operations.md shows how stores on several machines form a cluster")
	}
	if mode := s.child("network_mode"); mode.key != "" {
		c.miss(place{line: mode.from + 1}, "network_mode", "it would expose the other ports of the store too: publish port "+s.etcd.ports[0]+" instead, or set PINGD_SECRET and add it again")
	}
	if s != cluster[0] {
		return
	}
	c.note(s.key + ": the stores start without etcd's data. To copy the keys and leases while the old etcd runs (docs/migration.md): " +
		"pingd restore etcd://OLD-HOST:" + s.etcd.ports[0] + " --join=STORE")
	c.note(s.key + ": the image pingd-store has no etcdctl. Run etcdctl in another container, or on the host if the port is published.")
	if s.secret != "" {
		c.note(s.key + ": clients log in as root with PINGD_SECRET. etcd's other users and roles are not copied: create them with ACL SETUSER (docs/etcd.md).")
	}
}

// renameSharedEtcd returns an item of links or depends_on with the stores in place of the etcd
// service that they replace. A link keeps its alias.
func (c *composeFile) renameSharedEtcd(reference string) string {
	name, alias, hasAlias := strings.Cut(reference, ":")
	switch {
	case c.sharedEtcd == nil || name != c.sharedEtcd.key:
		return reference
	case hasAlias:
		return c.store.key + ":" + alias
	}
	return c.store.key
}
