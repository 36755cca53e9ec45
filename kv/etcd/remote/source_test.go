package remote

import (
	"fmt"
	"strings"
	"testing"
)

func TestParseURL(t *testing.T) {
	for text, want := range map[string]string{
		"etcd://h1":                      "[h1:2379] false  ",
		"ETCDS://h1:4001,[::1],h3/":      "[h1:4001 [::1]:2379 h3:2379] true  ",
		"etcd://ann:p%40ss:w@rd@h1:2379": "[h1:2379] false ann p@ss:w@rd",
		"etcd://hush@h1":                 "[h1:2379] false root hush",
		"etcd://":                        "has no host",
		"etcd://h1,":                     "has no host",
		"etcd://root:hush@h1:http":       "has a port",
		"etcd://root:hush@h1/app":        "must have only hosts",
		"redis://h1":                     "is not the address",
	} {
		s, err := ParseURL(text)
		got := fmt.Sprint(s.Endpoints, " ", s.TLS != nil, " ", s.User, " ", s.Password)
		if err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, want) || err != nil && strings.Contains(got, "hush") {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func FuzzParseURL(f *testing.F) {
	f.Add("etcds://a:b%2@[::1]:1,h/")
	f.Fuzz(func(t *testing.T, text string) {
		if s, err := ParseURL(text); err == nil && len(s.Endpoints) == 0 {
			t.Error("no endpoint and no error")
		}
	})
}
