package host

import (
	"bytes"
	"path"
	"slices"
	"strings"

	"pingd/monitor/host/scan"
)

const maxCommand = 160

// Top returns the n processes that use most CPU, the n with most memory, the n with most
// I/O and every pingd, busiest first, with their command lines.
func (t *ProcessTable) Top(n int) []Process {
	t.rank = slices.DeleteFunc(t.rank, func(r *processRow) bool { return t.all[r.PID] != r })
	picked := selectTop(t.rank, n, byCPU, byMemory, byIO)
	out := make([]Process, len(picked))
	for i, r := range picked {
		if !r.hasCommand {
			r.hasCommand, r.command = true, t.commandOf(r)
		}
		out[i] = r.Process
		out[i].Name = strings.ToValidUTF8(out[i].Name, "\uFFFD")
		out[i].Command = r.command
	}
	return out
}

// selectTop returns the first n rows in each of the given orders, and every pingd, busiest first.
// It reorders rows.
func selectTop(rows []*processRow, n int, orders ...func(a, b *processRow) int) []*processRow {
	picked := make([]*processRow, 0, len(orders)*n)
	pick := func(r *processRow) {
		if !slices.Contains(picked, r) {
			picked = append(picked, r)
		}
	}
	for _, order := range orders {
		slices.SortFunc(rows, order)
		for _, r := range rows[:min(n, len(rows))] {
			pick(r)
		}
	}
	for _, r := range rows {
		if r.Name == "pingd" {
			r.Own = true
			pick(r)
		}
	}
	slices.SortFunc(picked, byCPU)
	return picked
}

// commandOf returns the command line of a process, nothing for threads of the kernel.
func (t *ProcessTable) commandOf(r *processRow) string {
	if r.Parent == kthreadd {
		return ""
	}
	f, err := scan.Open(t.path(r.PID, "cmdline"))
	if err != nil {
		return ""
	}
	defer f.Close()
	buf, data, err := f.ReadAll(t.buf)
	if t.buf = buf; err != nil {
		return ""
	}
	return commandLine(data, r.Own)
}

// commandLine formats a cmdline file for the page. Of other programs it shows the name and
// the first argument, as any further one may be a password; our own flags are known.
func commandLine(data []byte, own bool) string {
	text := string(bytes.TrimRight(data, "\x00 "))
	var s string
	if own {
		s = ownCommand(strings.Split(text, "\x00"))
	} else {
		// Some programs write a title over their arguments, with spaces in between.
		s = otherCommand(strings.FieldsFunc(text, func(r rune) bool { return r == 0 || r == ' ' }))
	}
	if len(s) > maxCommand {
		s = s[:maxCommand]
	}
	return strings.ToValidUTF8(s, "\uFFFD")
}

// ownCommand returns all words of a pingd, without its secrets.
func ownCommand(words []string) string {
	hide := false
	for i, w := range words {
		name, _, inOne := strings.Cut(w, "=")
		switch {
		case hide:
			words[i], hide = "***", false
		case !secretFlag(name):
			words[i] = withoutUser(w)
		case inOne:
			words[i] = name + "=***"
		default:
			hide = strings.HasPrefix(w, "-")
		}
	}
	return strings.Join(words, " ")
}

// otherCommand returns the program and its first argument, or the module that an interpreter
// runs, without values.
func otherCommand(words []string) string {
	shown := min(len(words), 2)
	if len(words) > 2 && (words[1] == "-m" || words[1] == "-jar") {
		shown = 3
	}
	out := make([]string, 0, shown+1)
	for i, w := range words[:shown] {
		name, _, valued := strings.Cut(w, "=")
		switch {
		case i == 0:
		case valued:
			w = name + "=***"
		case len(w) > 2 && w[0] == '-' && w[1] != '-' && w != "-jar": // -pPASSWORD
			w = w[:2] + "***"
		}
		out = append(out, withoutUser(w))
	}
	if len(words) > shown {
		out = append(out, "…")
	}
	return strings.Join(out, " ")
}

// withoutUser hides what stands before the host in an address, as in redis://:PASSWORD@h1.
func withoutUser(word string) string {
	at := strings.LastIndexByte(word, '@')
	if at < 0 {
		return word
	}
	scheme := strings.Index(word[:at], "://")
	if scheme < 0 {
		return "***" + word[at:]
	}
	return word[:scheme+3] + "***" + word[at:]
}

// secretFlag reports whether a flag or variable seems to contain a password or a secret
// URL.
func secretFlag(name string) bool {
	name = strings.ToLower(path.Base(name))
	if strings.HasSuffix(name, "file") {
		return false
	}
	for _, word := range [...]string{"password", "passwd", "secret", "token", "apikey", "api-key", "requirepass", "masterauth", "webhook", "slack", "monitor-post", "monitor_post", "heartbeat"} {
		if strings.Contains(name, word) {
			return true
		}
	}
	return false
}
