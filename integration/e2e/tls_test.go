//go:build e2e

package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

// createCertificates runs the commands of docs/security.md in a new directory and returns it. They
// create a CA (ca.crt), a certificate for pingd's processes (node.crt) and one for an application
// (shop.crt).
func createCertificates(t *testing.T) string {
	t.Helper()
	testkit.Need(t, "openssl", "openssl")
	text, err := os.ReadFile("../../docs/security.md")
	if err != nil {
		t.Fatal(err)
	}
	_, script, _ := strings.Cut(string(text), "```sh\nnew=")
	script, _, ok := strings.Cut(script, "```")
	if !ok {
		t.Fatal("the document has no commands that create certificates")
	}
	dir := t.TempDir()
	cmd := exec.CommandContext(testkit.Context(t), "sh", "-e", "-c", "new="+script)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return dir
}

// clientTLSConfig returns the TLS configuration of an application with a certificate.
func clientTLSConfig(t *testing.T, dir string) *tls.Config {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(filepath.Join(dir, "shop.crt"), filepath.Join(dir, "shop.key"))
	if err != nil {
		t.Fatal(err)
	}
	ca, err := os.ReadFile(filepath.Join(dir, "ca.crt"))
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	return &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: roots, ServerName: "pingd", MinVersion: tls.VersionTLS12}
}

// With TLS between all processes, visits continue through a failover and a certificate renewal,
// Sentinel clients find the new leader, and clients without a certificate are rejected.
func TestClusterWithTLS(t *testing.T) {
	lab := procs.ForTest(t)
	dir := createCertificates(t)
	file := func(name string) string { return filepath.Join(dir, name) }
	args := []string{"--tls-cert=" + file("node.crt"), "--tls-key=" + file("node.key"), "--tls-ca=" + file("ca.crt"), "--tls-name=pingd"}
	client := clientTLSConfig(t, dir)
	c, err := procs.StartCluster(testkit.Context(t), lab, procs.ClusterConfig{
		Binary: pingdPath(t), Stores: 3, Counters: 2, Proxies: 1, TLS: client,
		StoreArgs: args, CounterArgs: args, ProxyArgs: args,
	})
	if err != nil {
		t.Fatal(err)
	}
	visits := startVisits(t, c, 20 /* clients */)
	leader, err := c.WaitHealthy(testkit.Context(t))
	if err != nil {
		t.Fatal(err)
	}
	sentinels := make([]string, len(c.Stores))
	for i, n := range c.Stores {
		sentinels[i] = n.Sentinel
	}
	rdb := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "master", SentinelAddrs: sentinels, TLSConfig: client})
	defer rdb.Close()
	var acked int64
	incr := func(ctx context.Context) error {
		n, err := rdb.Incr(ctx, "n").Result()
		if err == nil && n <= acked {
			t.Errorf("INCR went back from %d to %d", acked, n)
		}
		acked = max(acked, n)
		return err
	}
	for range 10 {
		if err := incr(testkit.Context(t)); err != nil {
			t.Fatal(err)
		}
	}
	if err := leader.Kill(); err != nil {
		t.Fatal(err)
	}
	testkit.Await(t, incr)
	visits.awaitAckAfter(t, visits.rec.Since())
	if err := leader.Restart(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	if _, err := c.WaitHealthy(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}

	t.Run("clients without a certificate", func(t *testing.T) {
		addr := c.Stores[0].Redis
		if out := redisCLI(t, addr, "PING"); !strings.Contains(out, "TLS") {
			t.Errorf("without TLS: %s", out)
		}
		withoutCert := &tls.Config{RootCAs: client.RootCAs, ServerName: "pingd"}
		if err := pingOverTLS(testkit.Context(t), addr, withoutCert); err == nil {
			t.Error("accepted without a certificate")
		}
		if err := pingOverTLS(testkit.Context(t), addr, client); err != nil {
			t.Error(err)
		}
		other := clientTLSConfig(t, createCertificates(t))
		other.RootCAs = client.RootCAs
		if err := pingOverTLS(testkit.Context(t), addr, other); err == nil {
			t.Error("accepted with a certificate from another CA")
		}
		if err := pingOverTLS(testkit.Context(t), c.Stores[0].Raft, client); err == nil || !strings.Contains(err.Error(), "bad certificate") {
			t.Errorf("an application's certificate on the Raft port: got %v, want a rejection", err)
		}
		out, _, err := runPingd(testkit.Context(t), t, "status", "--join="+addr, "--tls-ca="+file("ca.crt"), "--tls-name=pingd",
			"--tls-cert="+file("shop.crt"), "--tls-key="+file("shop.key"))
		if err != nil || !strings.Contains(out, "leader") {
			t.Error(out, err)
		}
	})

	t.Run("renewal", func(t *testing.T) {
		longLived := redis.NewClient(&redis.Options{Addr: c.Stores[0].Redis, TLSConfig: client, PoolSize: 1, MaxRetries: -1})
		defer longLived.Close()
		id, err := longLived.ClientID(testkit.Context(t)).Result()
		if err != nil {
			t.Fatal(err)
		}
		before := certSerials(t, c, client)
		renew := exec.CommandContext(testkit.Context(t), "sh", "-e", "-c", `umask 077
			openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -CA ca.crt -CAkey ca.key -days 365 \
				-subj /CN=pingd -addext subjectAltName=DNS:pingd -addext basicConstraints=critical,CA:FALSE -keyout new.key -out new.crt
			mv new.key node.key; mv new.crt node.crt`)
		renew.Dir = dir
		if out, err := renew.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		testkit.Await(t, func(context.Context) error {
			for i, serial := range certSerials(t, c, client) {
				if serial == before[i] {
					return fmt.Errorf("%s presents its old certificate", c.Stores[i].Name())
				}
			}
			return nil
		})
		if again, err := longLived.ClientID(testkit.Context(t)).Result(); err != nil || again != id {
			t.Errorf("a connection was dropped: client %d, then %d, %v", id, again, err)
		}
		// Restart each store, so that it connects to the others with the new certificate.
		for _, n := range c.Stores {
			if err := n.Restart(testkit.Context(t)); err != nil {
				t.Fatal(err)
			}
			if _, err := c.WaitHealthy(testkit.Context(t)); err != nil {
				t.Fatal(err)
			}
		}
		if err := c.WaitReady(testkit.Context(t)); err != nil {
			t.Fatal(err)
		}
	})
	testkit.Await(t, incr)
	visits.awaitAckAfter(t, visits.rec.Since())
	visits.check(t)
}

// pingOverTLS sends PING with the Redis protocol.
func pingOverTLS(ctx context.Context, addr string, cfg *tls.Config) error {
	conn, err := (&tls.Dialer{Config: cfg}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
	if _, err := conn.Write([]byte("PING\r\n")); err != nil {
		return err
	}
	var b [7]byte
	if _, err := conn.Read(b[:]); err != nil {
		return err
	}
	if string(b[:]) != "+PONG\r\n" {
		return errors.New(string(b[:]))
	}
	return nil
}

// certSerials returns the serial numbers of the certificates that the stores present.
func certSerials(t *testing.T, c *procs.Cluster, cfg *tls.Config) []string {
	t.Helper()
	var all []string
	for _, n := range c.Stores {
		conn, err := (&tls.Dialer{Config: cfg, NetDialer: &net.Dialer{Timeout: 20 * time.Second}}).DialContext(testkit.Context(t), "tcp", n.Redis)
		if err != nil {
			t.Fatal(err)
		}
		cert := conn.(*tls.Conn).ConnectionState().PeerCertificates[0]
		_ = conn.Close()
		all = append(all, cert.SerialNumber.String())
	}
	return all
}
