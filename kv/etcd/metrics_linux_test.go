package etcd

import (
	"regexp"
	"testing"
)

func TestMetricsPathHasResidentMemoryForEtcdctl(t *testing.T) {
	const refusal = "404 pingd serves its metrics at /metrics of --admin-addr"
	withServer(t, nil, func(t *testing.T, s *testServer) {
		want := regexp.MustCompile("^" + refusal + `\nprocess_resident_memory_bytes [1-9]\d+$`)
		if got := s.request("GET", "/metrics", ""); !want.MatchString(got) {
			t.Errorf("got %q, want %s", got, want)
		}
	})
	withServer(t, withSecret(new(testUsers)), func(t *testing.T, s *testServer) {
		checkText(t, s.request("GET", "/metrics", ""), refusal)
	})
}
