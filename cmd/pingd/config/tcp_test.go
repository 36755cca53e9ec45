package config

import "testing"

// A --proxy-tcp listener forwards to a service, which is a named group of backends. The name comes
// from the port and any TLS server name, or from the key prefix (/db/). The same port on two
// addresses must make two services, each with its own backends.
func TestTCPListenersOnTheSamePort(t *testing.T) {
	o := &Options{}
	o.ProxyTCP = []string{"10.0.0.1:5432=a:1", "10.0.0.2:5432=b:1", "10.0.0.3:5432=/db/", ":443=c:1 if-sni=a.example", ":443=d:1"}
	want := []string{"tcp:5432", "tcp:10.0.0.2:5432", "db", "tcp:443[a.example]", "tcp:443"}
	for i, l := range o.TCPListeners() {
		if l.Name != want[i] {
			t.Errorf("%s is %s, want %s", l.Addr, l.Name, want[i])
		}
	}
}
