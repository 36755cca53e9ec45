package proxy

import (
	"strings"
	"testing"
)

// A backend that an application registers in the store may name only allowed TLS files, and no Unix
// socket or FastCGI. The map holds a part of the expected error for each registration, or "" if it
// is valid.
func TestRegistrationsNameOnlyListedFiles(t *testing.T) {
	allowed := []string{"/etc/ca.crt", "/etc/client.crt", "/etc/client.key"}
	const server, notListed = "https://127.0.0.1:1 ", "not listed in --proxy-registered-files"
	for value, refusal := range map[string]string{
		server + "tls-name=shop tls-verify=off":                                        "",
		server + "tls-ca=/etc/ca.crt tls-cert=/etc/client.crt tls-key=/etc/client.key": "",
		server + "tls-ca=/etc/node.crt":                                                notListed,
		server + "tls-cert=/etc/node.pem":                                              notListed,
		server + "tls-cert=/etc/client.crt tls-key=/etc/node.key":                      notListed,
		server + "tls-cert=/etc/client.crt tls-cert=/etc/node.pem":                     notListed,
		server + "tls-cert=%2Fetc%2Fnode.pem":                                          notListed,
		server + "tls-cert=/tmp/link/../../etc/client.crt":                             notListed,
		"unix:/run/app.sock":                                                           "are allowed only in --backend",
		"http://unix:/run/app.sock":                                                    "are allowed only in --backend",
		"127.0.0.1:1 proto=fastcgi fastcgi-root=/srv":                                  "are allowed only in --backend",
		"127.0.0.1:1 fastcgi-root=/srv":                                                "fastcgi",
	} {
		_, err := ParseRegistered("x", value, allowed)
		if (err == nil) != (refusal == "") || (err != nil && !strings.Contains(err.Error(), refusal)) {
			t.Errorf("%s: got %v, want %q", value, err, refusal)
		}
	}
}
