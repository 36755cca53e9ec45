package config

import "testing"

// The same port on two addresses makes two services, each with its own backends.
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
