package acl

import (
	"crypto/rand"
	"encoding/hex"
	"math"
	"slices"
	"strconv"
	"strings"

	"pingd/kv/resp"
	"pingd/kv/spec"
)

// Cat implements ACL CAT [category].
func Cat(w *resp.Writer, args [][]byte) {
	if len(args) == 2 {
		w.Strings(spec.Categories)
		return
	}
	want := strings.ToLower(string(args[2]))
	switch {
	case len(args) > 3:
		w.Fail(resp.MsgBadSubcommand("acl", args[1]))
	case !slices.Contains(spec.Categories, want):
		w.Fail("ERR Unknown category '" + resp.Quote(args[2]) + "'")
	default:
		w.Strings(spec.ShownNames(func(c *spec.Command) bool { return c.HasCategory(want) }))
	}
}

// GetUser implements ACL GETUSER name.
func (a *Accounts) GetUser(w *resp.Writer, args [][]byte) {
	u, secretHashes := a.shownUser(string(args[2])) // secretHashes stand in for the cluster's secret
	if u == nil {
		w.Null()
		return
	}
	w.Map(6)
	w.BulkString("flags")
	flags := u.Flags()
	w.Set(len(flags))
	for _, f := range flags {
		w.BulkString(f)
	}
	w.BulkString("passwords")
	w.Strings(append(secretHashes, u.Passwords...))
	perms := u.Permissions()
	writePermissions(w, perms[0]) // the root selector: the rules outside parentheses
	w.BulkString("selectors")
	w.Array(len(perms) - 1)
	for _, p := range perms[1:] {
		w.Map(3)
		writePermissions(w, p)
	}
}

// writePermissions writes the three map entries that describe a selector.
func writePermissions(w *resp.Writer, p Permissions) {
	for _, text := range []string{"commands", p.Commands, "keys", p.Keys, "channels", p.Channels} {
		w.BulkString(text)
	}
}

// List implements ACL LIST.
func (a *Accounts) List(w *resp.Writer, _ [][]byte) {
	var lines []string
	for _, name := range a.Names() {
		if u, secretHashes := a.shownUser(name); u != nil {
			lines = append(lines, "user "+name+" "+strings.Join(u.Rules(secretHashes...), " "))
		}
	}
	w.Strings(lines)
}

// Users implements ACL USERS.
func (a *Accounts) Users(w *resp.Writer, _ [][]byte) {
	w.Strings(a.Names())
}

// DryRun implements ACL DRYRUN user command [arg ...].
func (a *Accounts) DryRun(w *resp.Writer, args [][]byte) {
	u, _ := a.shownUser(string(args[2]))
	cmd := spec.Find(args[3:])
	switch {
	case u == nil:
		w.Fail("ERR User '" + resp.Quote(args[2]) + "' not found")
	case cmd == nil:
		w.Fail("ERR Command '" + resp.Quote(args[3]) + "' not found")
	case !cmd.ArityOK(len(args) - 3):
		w.Fail(resp.MsgWrongArity(cmd.Name))
	default:
		if d := u.Check(cmd, args[3:]); d.Reason != Permitted {
			w.BulkString(d.DryRun())
			return
		}
		w.OK()
	}
}

// RefuseFile implements ACL LOAD and ACL SAVE. Both always fail, because the store keeps the users.
func RefuseFile(w *resp.Writer) {
	w.Fail("ERR This Redis instance is not configured to use an ACL file. You may want to specify users via the ACL " +
		"SETUSER command and then issue a CONFIG REWRITE (assuming you have a Redis configuration file set) in order to " +
		"store users in the Redis configuration.")
}

// GenPass implements ACL GENPASS [bits].
func GenPass(w *resp.Writer, args [][]byte) {
	bits := 256
	if len(args) > 3 {
		w.Fail(resp.MsgBadSubcommand("acl", args[1]))
		return
	}
	if len(args) > 2 {
		var err error
		if bits, err = strconv.Atoi(string(args[2])); err != nil {
			w.Fail(resp.MsgNotInteger)
			return
		}
		if bits < 1 || bits > 4096 {
			w.Fail("ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096")
			return
		}
	}
	digits := int(math.Ceil(float64(bits) / 4)) // a hexadecimal digit holds 4 bits
	b := make([]byte, digits/2+1)
	_, _ = rand.Read(b) // never fails (crypto/rand)
	w.BulkString(hex.EncodeToString(b)[:digits])
}

// Help implements ACL HELP.
func Help(w *resp.Writer) {
	w.Help("ACL",
		"CAT [<category>]", "    Return all categories, or the commands in one category.",
		"DELUSER <username> [<username> ...]", "    Delete users, and close their connections.",
		"DRYRUN <username> <command> [<arg> ...]", "    Check whether a user may run a command.",
		"GENPASS [<bits>]", "    Return a random password.",
		"GETUSER <username>", "    Return the rules of a user.",
		"LIST", "    Return the rules of all users.",
		"LOG [<count> | RESET]", "    Return or clear the commands and logins that this node refused.",
		"SETUSER <username> [<rule> ...]", "    Create or change a user, on all nodes.",
		"USERS", "    Return the names of all users.",
		"WHOAMI", "    Return the user of the connection.")
}
