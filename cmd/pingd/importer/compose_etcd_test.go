package importer_test

import (
	"strings"
	"testing"

	"pingd/cmd/pingd/importer"
)

// importCompose returns the output of "pingd import" for a compose file and the files next to it.
func importCompose(t *testing.T, text string, files map[string]string) (output string, missing []string) {
	t.Helper()
	r, err := importer.File(text, importer.Surroundings{
		Env: func(string) string { return "" },
		Include: func(name string) map[string]string {
			if text, ok := files[name]; ok {
				return map[string]string{name: text}
			}
			return nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	if err := r.Write(&b); err != nil {
		t.Fatal(err)
	}
	for _, m := range r.Missing {
		missing = append(missing, m.Text)
	}
	return b.String(), missing
}

func checkContains(t *testing.T, output string, wanted ...string) {
	t.Helper()
	for _, want := range wanted {
		if !strings.Contains(output, want) {
			t.Errorf("%q is not in\n%s", want, output)
		}
	}
}

var confdTemplate = map[string]string{
	"./haproxy.tmpl": "listen web\n mode http\n bind *:80\n{{range gets \"/app/servers/*\"}}\n server {{base .Key}} {{.Value}}\n{{end}}\n",
}

// A single etcd next to Redis becomes another name of the same stores.
func TestComposeEtcdSharesTheStores(t *testing.T) {
	output, missing := importCompose(t, `services:
  lb:
    image: haproxy
    volumes: [./haproxy.tmpl:/etc/confd/templates/haproxy.tmpl]
  app:
    image: shop
    links:
    - etcd:registry
    - redis:db
    depends_on:
      etcd: {condition: service_healthy}
      redis:
        condition: service_started
  worker:
    image: shop
    depends_on: [etcd]
  redis:
    image: redis
    ports:
     - 6379:6379
  etcd:
    image: elcolio/etcd
    container_name: shop-etcd
    command: -name etcd -initial-cluster="etcd=http://etcd:2380" -advertise-client-urls=http://etcd:2379 -initial-advertise-peer-urls http://etcd:2380
    environment:
     - CLIENT_URLS=http://0.0.0.0:2379
    ports:
     - 2379:2379
     - 2380:2380
`, confdTemplate)
	if missing != nil {
		t.Errorf("missing: %q", missing)
	}
	checkContains(t, output,
		"image: pingd-proxy\n    environment:\n      PINGD_INSECURE: \"true\" # within the network of this file; or PINGD_SECRET\n      PINGD_JOIN: redis\n",
		"    links:\n    - redis:registry\n    - redis:db\n    depends_on:\n      redis: {condition: service_healthy}\n  worker:\n",
		"    depends_on: [redis]\n",
		`    ports: ["6379:6379", "2379:2379"]`,
		"default: {aliases: [etcd, shop-etcd]}\n    command:\n      - '--etcd-addr=:2379'\n  # etcd: ",
		"no longer published, because etcd served no clients on them: 2380",
		"pingd restore etcd://OLD-HOST:2379",
	)
}

// Clients of etcd must not be asked for Redis's password, and the proxy follows etcd's keys.
func TestComposeEtcdNextToProtectedRedis(t *testing.T) {
	output, _ := importCompose(t, `services:
  lb:
    image: haproxy
    volumes: [./haproxy.tmpl:/haproxy.tmpl]
  redis:
    image: redis
    command: redis-server --requirepass hush
  etcd:
    image: quay.io/coreos/etcd:v3.5.9
`, confdTemplate)
	checkContains(t, output, "PINGD_JOIN: etcd\n", "  etcd:\n    image: pingd-store\n    environment:\n      PINGD_INSECURE")
}

// Each member keeps its name, its addresses and its published port.
func TestComposeEtcdCluster(t *testing.T) {
	output, missing := importCompose(t, `x-etcd: &etcd
  image: gcr.io/etcd-development/etcd:v3.5.17
  restart: always
x-env: &env
  ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
  ETCD_INITIAL_CLUSTER: a=http://e1:2380,b=http://e2:2380,c=http://e3:2380
services:
  e1:
    <<: *etcd
    environment:
      <<: *env
      ETCD_NAME: a
    container_name: first
    networks:
      db: {aliases: [etcd], ipv4_address: 10.5.0.11}
    ports:
      - target: 2379
        published: 12379
        host_ip: 127.0.0.1
    volumes: [e1:/etcd-data]
  e2:
    <<: *etcd
    environment: *env
  e3:
    image: patroni
    command:
      - etcd
      - --initial-cluster
      - c=http://e3:2380,a=http://e1:2380,b=http://e2:2380
  setup:
    <<: *etcd
    command: etcdctl --endpoints=e1:2379 put a b
`, nil)
	if missing != nil {
		t.Errorf("missing: %q", missing)
	}
	checkContains(t, output, `  e1:
    image: pingd-store
    environment:
      PINGD_INSECURE: "true" # within the network of this file; or PINGD_SECRET
      PINGD_NAME: e1
      PINGD_ADVERTISE: e1
      PINGD_EXPECT: "3"
      PINGD_JOIN: e1,e2,e3
    container_name: first
    networks:
      db: {aliases: [etcd], ipv4_address: 10.5.0.11}
    restart: always
    ports: ["127.0.0.1:12379:2379"]
    volumes: ["pingd-e1:/data"]
    command:
      - '--etcd-addr=:2379'
  e2:
`,
		"PINGD_NAME: e3\n",
		"  setup:\n    <<: *etcd\n    command: etcdctl --endpoints=e1:2379 put a b\n",
		"volumes:\n  pingd-e1: {}\n  pingd-e2: {}\n  pingd-e3: {}\n",
	)
}

func TestComposeEtcdSettings(t *testing.T) {
	files := map[string]string{
		"etcd.env":        "ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:3379\n",
		"./conf/etcd.yml": "name: a\nlisten-client-urls: 'http://0.0.0.0:5379'\nclient-transport-security:\n  cert-file: /a.pem\npeer-transport-security:\n  cert-file: /b.pem\n",
	}
	const etcd = "image: quay.io/coreos/etcd:v3.5.9\n"
	for _, c := range []struct{ name, service, want, missing string }{
		{"the default ports of etcd 2", "image: elcolio/etcd\nports: [\"4001:4001\", \"7001\"]", `ports: ["4001:4001"]`, ""},
		{"two client ports", "image: elcolio/etcd", "--etcd-addr=:2379,:4001'", ""},
		{"a folded command", etcd + "command: >\n  etcd --name gateway\n  --listen-client-urls http://0.0.0.0:4001", "--etcd-addr=:4001'", ""},
		{"a list with commas", etcd + `command: ["etcd","-listen-client-urls","http://[::]:1,http://localhost:1","--enable-v2"]`, "--etcd-addr=:1'", ""},
		{"a shell", etcd + "entrypoint: sh -c 'exec etcd --listen-client-urls=http://0.0.0.0:${PORT:-2479}'", "--etcd-addr=:2479'", ""},
		{"a range of ports", etcd + "ports:\n- 2379-2380:2379-2380", `ports: ["2379-2380:2379-2380"]`, ""},
		{"a variable port", etcd + "ports:\n- ${PORT:-2379}:2379/tcp", `ports: ["${PORT:-2379}:2379"]`, ""},
		{"a file of variables", etcd + "env_file: etcd.env", "--etcd-addr=:3379'", ""},
		{"an absent file of variables", etcd + "env_file: other.env", "were not read", "env_file: other.env"},
		{"a configuration file", etcd + "command: etcd --config-file /etc/etcd/etcd.yml\nvolumes: [./conf:/etc/etcd]", "--etcd-addr=:5379'", "cert-file"},
		{"a quota", etcd + "environment: [ETCD_QUOTA_BACKEND_BYTES=4294967296]", "--etcd-quota=4294967296'", ""},
		{"compaction in hours", etcd + "command: etcd --auto-compaction-retention=2", "--etcd-history=2h'", ""},
		{"compaction by revision", etcd + "command: etcd --auto-compaction-mode=revision --auto-compaction-retention=1000", "not a number of revisions", ""},
		{"no password", "image: bitnami/etcd\nenvironment:\n- ALLOW_NONE_AUTHENTICATION=yes", "PINGD_INSECURE", ""},
		{"a password", "image: bitnami/etcd\nenvironment:\n  ETCD_ROOT_PASSWORD: ${PW:-it's}", "PINGD_SECRET: '${PW:-it''s}'", ""},
		{"a password in a file", "image: bitnami/etcd\nenvironment: [ETCD_ROOT_PASSWORD_FILE=/run/secrets/pw]", "PINGD_SECRET: '${PINGD_SECRET:?", "ETCD_ROOT_PASSWORD_FILE"},
		{"TLS", etcd + "command: etcd --cert-file=/a.pem --key-file=/a.key", "--tls-cert", "--cert-file"},
		{"client certificates", etcd + "command: etcd --client-cert-auth --debug", "PINGD_SECRET: '${PINGD_SECRET:?", "--client-cert-auth"},
		{"members elsewhere", etcd + "command: etcd --initial-cluster=a=http://h1:2380,b=http://h2:2380", "it lists 2 members", "--initial-cluster"},
		{"the host's network", etcd + "network_mode: host", "publish port 2379", "network_mode"},
		{"an unknown flag", etcd + "command: etcd --cors '*'", "no such setting", "--cors"},
	} {
		t.Run(c.name, func(t *testing.T) {
			output, missing := importCompose(t, "services:\n  etcd:\n    "+strings.ReplaceAll(c.service, "\n", "\n    ")+"\n", files)
			checkContains(t, output, c.want, "image: pingd-store")
			if got := strings.Join(missing, "; "); got != c.missing {
				t.Errorf("missing %q, want %q", got, c.missing)
			}
		})
	}
}

// The new file would not be valid YAML without the anchor.
func TestComposeReportsLostAnchor(t *testing.T) {
	_, missing := importCompose(t, `services:
  etcd:
    image: bitnami/etcd
    environment: &env
      <<: *env
      TZ: UTC
  app:
    image: shop
    environment: *env
`, nil)
	if len(missing) != 1 || missing[0] != "&env" {
		t.Errorf("missing: %q", missing)
	}
}
