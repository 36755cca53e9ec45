//go:build e2e

package drills

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/manual"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/respclient"
)

const (
	virtualIP = "10.0.0.100"
	siteName  = "shop.example.org" // in the certificate for HTTPS clients
)

// site is a cluster of three machines that are set up as the manual says, and a machine for
// clients. It runs one drill at a time.
type site struct {
	nodes   []*node
	client  *procs.Machine
	address *addressWatcher
	secret  string
	roots   *x509.CertPool
	shopDir string // where the application writes its files
	visits  *ledger
	writes  *ledger
	broken  bool // a drill has ended before the site recovered
}

// node is a machine of the cluster.
type node struct {
	*procs.Machine
	services []*procs.Process // pingd, and pingd run with the application
}

// tlsEnvironment configures commands for the certificates of docs/security.md.
var tlsEnvironment = []string{
	"PINGD_TLS_CERT=/etc/pingd/node.crt", "PINGD_TLS_KEY=/etc/pingd/node.key", "PINGD_TLS_CA=/etc/pingd/ca.crt", "PINGD_TLS_NAME=pingd",
}

// siteSettings are added to the /etc/pingd.conf of the manual. They change no timeout.
const siteSettings = `
vip        = ` + virtualIP + `/24
tls-cert   = /etc/pingd/node.crt
tls-key    = /etc/pingd/node.key
tls-ca     = /etc/pingd/ca.crt
tls-name   = pingd
proxy-cert = /etc/pingd/site.crt key=/etc/pingd/site.key
route      = /shop=/app/shop/
route      = /alive answer=200:yes
proxy-tcp  = :9000=/app/servers/
`

// startSite sets the machines up and starts their services. It does not wait for the cluster.
func startSite(t *testing.T, binary string) *site {
	t.Helper()
	testkit.Need(t, "gunicorn", "gunicorn")
	testkit.Need(t, "openssl", "openssl")
	s := &site{shopDir: t.TempDir(), roots: x509.NewCertPool(), visits: newLedger("hits"), writes: newLedger("writes")}
	lan := procs.NewLAN(t)
	for _, name := range []string{"h1", "h2", "h3"} {
		s.nodes = append(s.nodes, &node{Machine: lan.AddMachine(name)})
	}
	s.client = lan.AddMachine("client")
	s.client.Install(binary, "pingd")
	s.address = watchAddress(t, s.client)

	const threeMachines = "Three machines, step by step"
	// Create the secret and the certificates with the manual's commands, which define $new and
	// $leaf.
	_, err := s.client.Run(testkit.Context(t), manual.Block(t, "docs/operations.md", threeMachines, "/dev/urandom")+
		"mkdir /etc/pingd; cd /etc/pingd\n"+
		manual.Block(t, "docs/security.md", "Certificates", "openssl req")+
		"$new $leaf -subj /CN=site -addext subjectAltName=DNS:"+siteName+" -keyout site.key -out site.crt")
	must(t, err)
	s.secret = strings.TrimSpace(s.client.ReadFile("/etc/pingd.secret"))
	s.roots.AppendCertsFromPEM([]byte(s.client.ReadFile("/etc/pingd/ca.crt")))

	settings := manual.Block(t, "docs/operations.md", threeMachines, "advertise = h1") + siteSettings
	// The application runs as a second service, because "pingd run --role=all" would replace the counter.
	runApplication := manual.Block(t, "docs/application.md", "On several machines", "--role=all")
	runApplication = manual.Replace(t, runApplication, "--role=all", "--prefix=/app/shop/ --admin-addr=:19998")
	runApplication = manual.Replace(t, runApplication, " --expect=3", "")
	application, err := os.ReadFile("testdata/wsgi.py")
	must(t, err)

	for _, n := range s.nodes {
		n.Install(binary, "pingd")
		n.AttachDisk(512 /* MiB */)
		n.WriteFile("/etc/pingd.secret", s.secret+"\n", 0o600)
		for _, name := range []string{"ca.crt", "node.crt", "node.key", "site.crt", "site.key"} {
			n.WriteFile("/etc/pingd/"+name, s.client.ReadFile("/etc/pingd/"+name), 0o600)
		}
		n.WriteFile("/etc/pingd.conf", manual.Replace(t, settings, "advertise = h1", "advertise = "+n.Name), 0o644)
		n.WriteFile(filepath.Join(n.Home, "shop/wsgi.py"), string(application), 0o644)

		pingd, err := n.Start(testkit.Context(t), "pingd", "pingd --config=/etc/pingd.conf --data="+procs.DataDir, "PINGD_SECRET_FILE=/etc/pingd.secret")
		must(t, err)
		// Threads serve other requests during the slow one. Like the default worker, they keep no connections.
		environment := append([]string{
			"PINGD_NAME=" + n.Name + "-shop", "SHOP_DIR=" + s.shopDir, "GUNICORN_CMD_ARGS=--threads=16 --keep-alive=0",
		}, tlsEnvironment...)
		shop, err := n.Start(testkit.Context(t), "shop", runApplication, environment...)
		must(t, err)
		n.services = []*procs.Process{pingd, shop}
	}
	return s
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// boot powers the machine on and starts its services.
func (n *node) boot(ctx context.Context) error {
	if err := n.PowerOn(); err != nil {
		return err
	}
	var errs []error
	for _, service := range n.services {
		errs = append(errs, service.Restart(ctx))
	}
	return errors.Join(errs...)
}

// shutDown stops all services at once, as systemd does, and then powers the machine off. It returns an
// error if the services leave an address, a route or a rule behind.
func (n *node) shutDown(ctx context.Context) error {
	var errs []error
	for _, service := range n.services {
		errs = append(errs, service.BeginTerminate())
	}
	for _, service := range n.services {
		errs = append(errs, service.Terminated(ctx))
	}
	left, err := n.networkAdditions(ctx)
	if len(left) > 0 {
		err = fmt.Errorf("pingd has stopped on %s and left %q", n.Name, left)
	}
	return errors.Join(append(errs, err, n.PowerOff())...)
}

// others returns all nodes except the given ones.
func (s *site) others(except ...*node) []*node {
	return slices.DeleteFunc(slices.Clone(s.nodes), func(n *node) bool { return slices.Contains(except, n) })
}

// runPingd runs a subcommand of pingd on the client machine, with the rights of an operator.
func (s *site) runPingd(ctx context.Context, arguments string) (string, error) {
	return s.client.Run(ctx, strings.Join(tlsEnvironment, " ")+" PINGD_SECRET_FILE=/etc/pingd.secret pingd "+arguments)
}

func (s *site) tlsConfig(serverName string) *tls.Config {
	return &tls.Config{RootCAs: s.roots, ServerName: serverName}
}

// askStore sends one command to a node over a new connection.
func (s *site) askStore(ctx context.Context, n *node, command ...string) (respclient.Reply, error) {
	conn, err := s.dialStore(ctx, n.IP)
	if err != nil {
		return respclient.Reply{}, err
	}
	defer conn.Close()
	return call(ctx, conn, command...)
}

// member is an entry in the reply to PINGD MEMBERS.
type member struct {
	Name                 string
	Voter, Leader, Alive bool
}

func (s *site) membersSeenBy(ctx context.Context, n *node) (members []member, err error) {
	reply, err := s.askStore(ctx, n, "PINGD", "MEMBERS")
	if err != nil {
		return nil, fmt.Errorf("ask %s for the members: %w", n.Name, err)
	}
	err = json.Unmarshal([]byte(reply.Text), &members)
	return members, err
}

// roles names the machines that lead the stores and that hold the virtual address.
type roles struct{ leader, holder *node }

// readRoles returns the leader that a node reports, and the holder that clients reach.
func (s *site) readRoles(ctx context.Context, asked *node) (roles, error) {
	members, err := s.membersSeenBy(ctx, asked)
	if err != nil {
		return roles{}, err
	}
	// A connection makes the client machine resolve the address.
	conn, err := s.dial(ctx, "tcp", virtualIP+":8080")
	if err != nil {
		return roles{}, fmt.Errorf("connect to the virtual address: %w", err)
	}
	defer conn.Close()
	var r roles
	for _, n := range s.nodes {
		if slices.ContainsFunc(members, func(m member) bool { return m.Name == n.Name && m.Leader }) {
			r.leader = n
		}
		if n.MAC == s.address.currentMAC() {
			r.holder = n
		}
	}
	if r.leader == nil || r.holder == nil {
		return roles{}, fmt.Errorf("no leader or no holder: members %+v, holder %q", members, s.address.currentMAC())
	}
	return r, nil
}

// await is testkit.Poll with longer pauses, for conditions that cost TLS handshakes or processes.
func await(ctx context.Context, condition func(context.Context) error) error {
	return testkit.Poll(ctx, func(ctx context.Context) error {
		err := condition(ctx)
		if err != nil {
			testkit.Sleep(ctx, 100*time.Millisecond)
		}
		return err
	})
}
