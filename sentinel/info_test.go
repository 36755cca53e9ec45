package sentinel

import (
	"slices"
	"strings"
	"testing"

	"pingd/integration/testkit"
)

// ACL shows neither the password nor its hash.
func TestACLHidesTheSecret(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := startServer(t, newFakeCluster(threeNodes()), func(c *Config) { c.Passwords.Full = []string{"pw"} })
		conn := dial(t, s)
		zeros := strings.Repeat("0", 64)
		// want is the RESP reply, with a space for each CRLF. Zeros take the place of the
		// password's hash.
		for _, tc := range []struct{ send, want string }{
			{"AUTH pw", "+OK "},
			{"ACL WHOAMI", "$7 default "},
			{"ACL LIST", "*1 $93 user default on #" + zeros + " ~* &* +@all "},
			{"ACL GETUSER default", "*12 $5 flags *1 $2 on $9 passwords *1 $64 " + zeros + " $8 commands $5 +@all $4 keys $2 ~* $8 channels $2 &* $9 selectors *0 "},
			{"ACL SETUSER default nopass", "-ERR users cannot be changed: the only user is default, with the cluster's secret as its password "},
			{"ACL LOAD", "-ERR This Redis instance is not configured to use an ACL file. The only user is default. "},
			{"ACL LOG", "*0 "},
		} {
			if got := oneLine(sendCommands(t, conn, tc.send)); got != tc.want {
				t.Errorf("%s\n got %s\nwant %s", tc.send, got, tc.want)
			}
		}
	})
}

// The sections of INFO are Redis Sentinel's.
func TestSectionsOfInfo(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := startServer(t, newFakeCluster(threeNodes()))
		conn := dial(t, s)
		text := sendCommands(t, conn, "INFO")
		var sections []string
		for line := range strings.Lines(text) {
			if title, ok := strings.CutPrefix(line, "# "); ok {
				sections = append(sections, strings.TrimSpace(title))
			}
		}
		if want := []string{"Server", "Clients", "Stats", "CPU", "Sentinel"}; !slices.Equal(sections, want) {
			t.Errorf("sections %v, want %v", sections, want)
		}
		if cpu := sendCommands(t, conn, "INFO cpu"); !strings.Contains(cpu, "used_cpu_user:") || strings.Contains(cpu, "redis_version") {
			t.Errorf("INFO cpu: %s", cpu)
		}
	})
}
