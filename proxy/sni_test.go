package proxy

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"testing"

	"pingd/integration/testkit"
	"pingd/proxy/router"
)

// startNamedTLSServer starts a TLS server that responds with its own name and the server name that
// the client sent.
func startNamedTLSServer(t *testing.T, cfg *tls.Config, name string) string {
	t.Helper()
	return startTCPServer(t, func(c net.Conn) {
		s := tls.Server(c, cfg)
		if s.Handshake() == nil {
			fmt.Fprintf(s, "%s %s\n", name, s.ConnectionState().ServerName)
		}
		_ = s.Close()
	})
}

// TestSNIRouting: connections to one port are routed by their TLS server name without being
// decrypted. All other connections go to the default backends.
func TestSNIRouting(t *testing.T) {
	inBothTiers(t, func(t *testing.T) {
		file, _ := writeCertificate(t)
		cert, err := tls.LoadX509KeyPair(file, file)
		if err != nil {
			t.Fatal(err)
		}
		serverTLS := &tls.Config{Certificates: []tls.Certificate{cert}}
		var tcps []TCP
		// Three values of --proxy-tcp for one port. The second has no if-sni, so it is the default.
		for _, text := range []string{
			":0=" + startNamedTLSServer(t, serverTLS, "shop") + " if-sni=shop.example,*.shop.example",
			":0=" + startTCPServer(t, func(c net.Conn) { // not TLS
				line, _ := bufio.NewReader(c).ReadString('\n')
				fmt.Fprint(c, "plain ", line)
				_ = c.Close()
			}),
			":0=" + startNamedTLSServer(t, serverTLS, "mail") + " if-sni=Mail.example",
		} {
			_, s, err := router.ParseTCP(text)
			if err != nil {
				t.Fatal(err)
			}
			tcps = append(tcps, TCP{Addr: "127.0.0.1:0", Service: Service{Name: s.Name, Source: Static(s.Servers)}, Names: s.ServerNames})
		}
		tcps[0].Listener = testkit.Listen(t) // the other services share it
		p := runProxy(t, Config{Source: Static(nil), TCP: tcps})
		waitForBackends(t, p, 3)
		addr := p.Addrs()["proxy-tcp "+tcps[0].Service.Name]
		for name, want := range map[string]string{"shop.example": "shop shop.example\n", "A.Shop.Example": "shop A.Shop.Example\n", "mail.example": "mail mail.example\n"} {
			c := tls.Client(testkit.Dial(t, addr), &tls.Config{ServerName: name, InsecureSkipVerify: true})
			if got, err := io.ReadAll(c); string(got) != want {
				t.Errorf("%s: %q, %v", name, got, err)
			}
			_ = c.Close()
		}
		c, r := dialTCP(t, addr)
		fmt.Fprintln(c, "hello")
		if got := readLine(t, r); got != "plain hello" {
			t.Errorf("%q", got)
		}
	})
}
