package engine

import (
	"bytes"
	"strings"
	"testing"

	"pingd/kv/acl"
)

// forwardingLibrary returns a library whose one function, of the same name, runs the command in its
// arguments. version goes into a comment, so that two versions of a library differ.
func forwardingLibrary(name, version string) string {
	return "#!lua name=" + name + "\nredis.register_function('" + name + "', function(_, a) return redis.call(unpack(a)) end) -- " + version
}

// dumpOfLibraries returns the payload of FUNCTION DUMP for the given libraries.
func dumpOfLibraries(sources ...string) string {
	e := New(Options{})
	for _, source := range sources {
		applyAtMillis(e, 1, "FUNCTION", "LOAD", source)
	}
	reply := applyAtMillis(e, 1, "FUNCTION", "DUMP")
	return reply[strings.Index(reply, "\n")+1 : len(reply)-2]
}

// restoredCopy returns a new engine that is restored from a snapshot of e.
func restoredCopy(t *testing.T, e *Engine) *Engine {
	t.Helper()
	restored := New(Options{})
	if err := restored.Restore(bytes.NewReader(snapshotImage(t, e))); err != nil {
		t.Fatal(err)
	}
	return restored
}

// A function runs with its caller's rights, so an application must not be able to replace or remove
// a library that belongs to operators. The test tries every command that could do so. Loading
// identical code succeeds without effect. Only after an operator's FUNCTION DELEGATE may the
// application change the library.
//
// The third argument of applyAs is the client's rights; empty rights are unrestricted.
func TestApplicationsCannotChangeLibrariesOfOperators(t *testing.T) {
	original, changed := forwardingLibrary("ops", "original"), forwardingLibrary("ops", "changed")
	for name, load := range map[string]func(*Engine){
		"loaded by an operator":            func(e *Engine) { applyAs(e, accessLevel, "", "FUNCTION", "LOAD", original) },
		"loaded by an administrative user": func(e *Engine) { applyAs(e, accessLevel, "+@all\n~*", "FUNCTION", "LOAD", original) },
		"loaded under 0.2":                 func(e *Engine) { applyAs(e, release02Level, acl.Applications().Encode(), "FUNCTION", "LOAD", original) },
	} {
		t.Run(name, func(t *testing.T) {
			e := New(Options{})
			load(e)
			e = restoredCopy(t, e)
			for _, rights := range []string{acl.ApplicationRights, "+@all\n-@admin\n~*"} {
				for _, step := range []struct {
					reply string
					call  []string
				}{
					{"-NOPERM library 'ops'", []string{"FUNCTION", "LOAD", "REPLACE", changed}},
					{"-NOPERM library 'ops'", []string{"ONCE", rights, "1000", "FUNCTION", "LOAD", "REPLACE", changed}},
					{"-NOPERM library 'ops'", []string{"FUNCTION", "DELEGATE", changed}},
					{"-NOPERM library 'ops'", []string{"FUNCTION", "DELETE", "ops"}},
					{"-NOPERM library 'ops'", []string{"FUNCTION", "RESTORE", dumpOfLibraries(changed), "REPLACE"}},
					{"-NOPERM library 'ops'", []string{"FUNCTION", "RESTORE", dumpOfLibraries(changed), "FLUSH"}},
					{"already exists", []string{"FUNCTION", "RESTORE", dumpOfLibraries(strings.Replace(changed, "name=ops", "name=other", 1)), "FLUSH"}},
					{"$3\r\nops", []string{"FUNCTION", "LOAD", "REPLACE", original}},
					{"$3\r\nops", []string{"FUNCTION", "DELEGATE", original}},
					{"+OK", []string{"FUNCTION", "RESTORE", dumpOfLibraries(original), "FLUSH"}},
					{"+OK", []string{"FUNCTION", "RESTORE", dumpOfLibraries(), "FLUSH"}},
					{"+OK", []string{"FUNCTION", "FLUSH"}},
				} {
					wantReply(t, applyAs(e, accessLevel, rights, step.call...), step.reply)
					if lib := e.store.Functions.Library("ops"); lib == nil || lib.Source != original || lib.Delegated {
						t.Fatalf("after %q the library is %+v", step.call, lib)
					}
				}
			}
			wantReply(t, applyAs(e, accessLevel, "", "FUNCTION", "DELEGATE", original), "$3\r\nops")
			wantReply(t, applyAs(e, accessLevel, acl.ApplicationRights, "FUNCTION", "LOAD", "REPLACE", changed), "$3\r\nops")
		})
	}
}

// Applications may replace, call and remove the libraries that they loaded, also after a restart
// from a snapshot.
func TestApplicationsManageTheirOwnLibraries(t *testing.T) {
	e := New(Options{})
	wantReply(t, applyAs(e, accessLevel, acl.ApplicationRights, "FUNCTION", "RESTORE", dumpOfLibraries(forwardingLibrary("a", "1"), forwardingLibrary("b", "1"))), "+OK")
	e = restoredCopy(t, e)
	wantReply(t, applyAs(e, accessLevel, acl.ApplicationRights, "FUNCTION", "LOAD", "REPLACE", forwardingLibrary("a", "2")), "$1\r\na")
	wantReply(t, applyAs(e, accessLevel, acl.Applications().Encode(), "FCALL", "a", "0", "SET", "k", "v"), "+OK")
	wantReply(t, applyAs(e, accessLevel, acl.ApplicationRights, "FUNCTION", "DELETE", "a"), "+OK")
	wantReply(t, applyAs(e, accessLevel, acl.ApplicationRights, "FUNCTION", "FLUSH"), "+OK")
	wantReply(t, applyAtMillis(e, 1, "FUNCTION", "LIST"), "*0")
}

// An operator calls a function of an application (app) and one of operators (ops). Only the latter
// may reach the keys under /pingd/. The table maps the arguments of FCALL to the start of the
// reply.
func TestFunctionsOfApplicationsNeverGetTheRightsOfOperators(t *testing.T) {
	e := New(Options{})
	applyAtMillis(e, 1, "SET", "/pingd/secret", "value")
	applyAtMillis(e, 1, "RPUSH", "l", "secret")
	applyAtMillis(e, 1, "FUNCTION", "LOAD", forwardingLibrary("ops", "1"))
	applyAs(e, accessLevel, acl.ApplicationRights, "FUNCTION", "LOAD", forwardingLibrary("app", "1"))
	e = restoredCopy(t, e)
	for _, caller := range []string{"", "+@all\n~*"} {
		for call, want := range map[string]string{
			"app 0 COPY /pingd/secret mine":         "-NOPERM",
			"app 0 SORT l BY nosort GET /pingd/*":   "-NOPERM",
			"app 0 PINGD.LOAD x":                    "-NOPERM",
			"app 0 ONCE t 1000 FUNCTION DELETE ops": "-",
			"app 0 KEYS /*":                         "*0",
			"app 0 SET mine 1":                      "+OK",
			"ops 0 GET /pingd/secret":               "$5\r\nvalue",
		} {
			if got := applyAs(e, accessLevel, caller, strings.Fields("FCALL "+call)...); !strings.HasPrefix(got, want) {
				t.Errorf("FCALL %s: got %q, want %q", call, got, want)
			}
		}
	}
}

// A script that asks about FUNCTION DELEGATE must get the same reply as on a node of 0.2.
func TestOldEntriesRejectFunctionDelegate(t *testing.T) {
	e := New(Options{})
	const asks = "return redis.acl_check_cmd('function', 'delegate', 'code')"
	wantReply(t, applyAs(e, release02Level, "", "EVAL", asks, "0"), "-ERR Invalid command")
	wantReply(t, applyAs(e, accessLevel, "", "EVAL", asks, "0"), ":1")
}
