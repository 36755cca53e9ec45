package integration

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

// buildPingd compiles the real binary for a test.
func buildPingd(t *testing.T) string {
	t.Helper()
	binary, err := procs.Build(t.Context(), t.TempDir(), "cmd/pingd")
	if err != nil {
		t.Fatal(err)
	}
	return binary
}

// The real binary starts with all roles, counts a visit, and still has that visit after kill -9.
func TestVisitSurvivesKill(t *testing.T) {
	binary, lab := buildPingd(t), procs.ForTest(t)
	args := []string{"--data=" + t.TempDir(), "--monitor-docker=off"}
	addrs := map[string]string{}
	for _, listener := range []string{"proxy", "counter", "redis", "raft", "sentinel", "admin"} {
		addr, err := lab.Addr()
		if err != nil {
			t.Fatal(err)
		}
		addrs[listener] = addr
		args = append(args, "--"+listener+"-addr="+addr)
	}
	ctx := testkit.Context(t)
	pingd, err := lab.Start(ctx, procs.Spec{Name: "pingd", Path: binary, Args: args})
	if err != nil {
		t.Fatal(err)
	}
	visit := func(want string) {
		t.Helper()
		url := "http://" + addrs["proxy"] + "/"
		if err := pingd.WaitReady(ctx, procs.RespondsOK("http://"+addrs["admin"]+"/readyz")); err != nil {
			t.Fatal(err)
		}
		// HEAD passes through the proxy to the counter, and counts no visit.
		if err := pingd.WaitReady(ctx, procs.RespondsToHead(url)); err != nil {
			t.Fatal(err)
		}
		client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: testkit.Patience}
		response, err := client.Get(url)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if got := strings.TrimSpace(string(body)); err != nil || response.StatusCode != http.StatusOK || got != want {
			t.Fatalf("the visit got %s %q, %v; want %s", response.Status, got, err, want)
		}
	}
	visit("1")
	if err := pingd.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := pingd.Restart(ctx); err != nil {
		t.Fatal(err)
	}
	visit("2")
}
