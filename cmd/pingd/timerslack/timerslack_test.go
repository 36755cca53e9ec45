package timerslack

import "testing"

// Only the daemon gets the larger timer slack. Subcommands other than run, the help, redis-cli and
// test binaries do not.
func TestStartsDaemon(t *testing.T) {
	for _, tt := range []struct {
		args []string
		want bool
	}{
		{nil, false},
		{[]string{"pingd"}, true},
		{[]string{"/usr/local/bin/pingd", "--role=store", "--join=s1"}, true},
		{[]string{"pingd", "run", "--", "python3", "app.py"}, true},
		{[]string{"pingd", "status"}, false},
		{[]string{"pingd", "--help"}, false},
		{[]string{"/usr/bin/redis-cli", "-h", "s1"}, false},
		{[]string{"redis-cli"}, false},
		{[]string{"timerslack.test", "-test.run=TestStartsDaemon"}, false},
	} {
		if got := startsDaemon(tt.args); got != tt.want {
			t.Errorf("%q: %t", tt.args, got)
		}
	}
}
