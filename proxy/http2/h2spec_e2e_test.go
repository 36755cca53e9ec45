//go:build e2e

package http2

import (
	"net"
	"os/exec"
	"regexp"
	"testing"

	"pingd/integration/testkit"
)

// h2spec is the package and version of h2spec, a conformance tester for HTTP/2 servers.
const h2spec = "github.com/summerwind/h2spec/cmd/h2spec@v2.2.1+incompatible"

// TestH2spec runs the conformance tests of h2spec, all of which pass.
func TestH2spec(t *testing.T) {
	path := testkit.Need(t, "h2spec", h2spec)
	addr, _ := listen(t, ServerConfig{Handle: handle(nil, echo)})
	host, port, _ := net.SplitHostPort(addr)
	// The options are the host, the port, and the timeout in seconds.
	out, err := exec.CommandContext(testkit.Context(t), path, "-h", host, "-p", port, "-o", "60").CombinedOutput()
	if summary := regexp.MustCompile(`145 tests, 145 passed, 0 skipped, 0 failed`); err != nil || !summary.Match(out) {
		t.Errorf("%v\n%s", err, out)
	}
}
