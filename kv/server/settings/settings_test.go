package settings

import "testing"

// The table maps values of notify-keyspace-events to the form that Redis reports. "!" means
// invalid.
func TestNormalizeEventFlags(t *testing.T) {
	for in, want := range map[string]string{
		"": "", "KEA": "AKE", "Kg": "gK", "Eg$lshzxetd": "AE", "xE": "xE", "KEAmn": "AKEmn", "Kq": "!", "A": "A",
	} {
		got, ok := normalizeEventFlags(in)
		if !ok {
			got = "!"
		}
		if got != want {
			t.Errorf("%q becomes %q, want %q", in, got, want)
		}
	}
}

// Setting client-output-buffer-limit changes only the classes that the value names, and converts
// units to bytes.
func TestBufferLimits(t *testing.T) {
	tab := New(nil)
	const name = "client-output-buffer-limit"
	if err := tab.set([]pair{{name, "pubsub 1mb 2k 3 replica 5 6 7"}}); err != nil {
		t.Fatal(err)
	}
	if got := tab.Get(name); got != "normal 0 0 0 slave 5 6 7 pubsub 1048576 2000 3" {
		t.Errorf("stored %q", got)
	}
	if got := BufferLimit(tab.Get(name), "pubsub"); got != (Limit{Hard: 1 << 20, Soft: 2000, SoftSeconds: 3}) {
		t.Errorf("limit %+v", got)
	}
	if got := BufferLimit(tab.Get(name), "other"); got != (Limit{}) {
		t.Errorf("limit of an unknown class %+v", got)
	}
	for _, bad := range []string{"", "pubsub 1", "foo 1 2 3", "pubsub x 2 3", "0 1 2 3", "2000 1 2 3"} {
		if err := tab.set([]pair{{name, bad}}); err == nil {
			t.Errorf("%q was accepted", bad)
		}
	}
}

// Every default satisfies its own rule, and every alias refers to a setting.
func TestRules(t *testing.T) {
	for name, r := range rules {
		if got, problem := r.check(r.defaultValue, r.defaultValue); problem != "" || got != r.defaultValue {
			t.Errorf("%s: default %q becomes %q: %s", name, r.defaultValue, got, problem)
		}
	}
	for alias, name := range aliases {
		if _, ok := rules[name]; !ok {
			t.Errorf("%s stands for %s, which does not exist", alias, name)
		}
	}
}

// One invalid value keeps all values of a CONFIG SET from being stored or applied.
func TestSetIsAllOrNothing(t *testing.T) {
	var changed []string
	tab := New(func(name, value string) { changed = append(changed, name+"="+value) })
	if err := tab.set([]pair{{"timeout", "5"}, {"loglevel", "loud"}}); err == nil {
		t.Fatal("an invalid value was accepted")
	}
	if got := tab.Int("timeout"); got != 0 || changed != nil {
		t.Errorf("timeout %d, changes %v", got, changed)
	}
	if err := tab.set([]pair{{"TIMEOUT", "5"}, {"slave-priority", "0"}}); err != nil {
		t.Fatal(err)
	}
	if tab.Get("replica-priority") != "0" || len(changed) != 2 {
		t.Errorf("priority %d, changes %v", tab.Int("replica-priority"), changed)
	}
	if tab.Int("loglevel") != 0 {
		t.Error("Int of a non-numeric setting is not 0")
	}
}

// A value that was accepted and stored is accepted again.
func FuzzSet(f *testing.F) {
	f.Add("timeout", "5")
	f.Add("client-output-buffer-limit", "pubsub 1mb 2k 3")
	f.Add("notify-keyspace-events", "KEA")
	f.Fuzz(func(t *testing.T, name, value string) {
		tab := New(nil)
		if tab.set([]pair{{name, value}}) != nil {
			return
		}
		stored := tab.Get(name)
		if err := tab.set([]pair{{name, stored}}); err != nil {
			t.Fatalf("%s: %q was stored as %q, which is rejected: %v", name, value, stored, err)
		}
	})
}

// maxmemory-clients is a number of bytes or a percentage of maxmemory.
func TestShareOfMaxmemory(t *testing.T) {
	tab := New(nil)
	for _, c := range []struct {
		value string
		want  int64
	}{{"5%", 50_000}, {"100%", 1_000_000}, {"1mb", 1 << 20}, {"0", 0}} {
		if err := tab.set([]pair{{"maxmemory", "1000000"}, {"maxmemory-clients", c.value}}); err != nil {
			t.Errorf("%s: %v", c.value, err)
		}
		if got := tab.Bytes("maxmemory-clients"); got != c.want {
			t.Errorf("%s is %d, want %d", c.value, got, c.want)
		}
	}
	for _, bad := range []string{"101%", "-1%", "%", "x", "-1"} {
		if err := tab.set([]pair{{"maxmemory-clients", bad}}); err == nil {
			t.Errorf("%q was accepted", bad)
		}
	}
}

// CONFIG GET finds a hidden setting by its exact name, but not by a pattern. The table has the
// number of matches.
func TestHiddenSettings(t *testing.T) {
	tab := New(nil)
	for pattern, want := range map[string]int{"key-load-dela?": 0, "KEY-load-delay": 1, "rdbcom*": 1} {
		if got := tab.match([][]byte{[]byte(pattern)}); len(got) != want {
			t.Errorf("%s: %v", pattern, got)
		}
	}
}
