package host

import (
	"bytes"
	"path"
	"slices"
	"strings"

	"pingd/monitor/host/scan"
)

// maxCommand is how many bytes of a command line are shown.
const maxCommand = 160

// Top returns the top n processes by CPU, by memory and by I/O, and every pingd. The busiest
// process comes first, and the command lines are filled in.
func (t *ProcessTable) Top(n int) []Process {
	// Drop the processes that have exited since the last Scan.
	t.ranked = slices.DeleteFunc(t.ranked, func(r *processRow) bool { return t.rows[r.PID] != r })
	picked := selectTop(t.ranked, n, byCPU, byMemory, byIO)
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

// commandOf returns the command line of a process, or "" for a kernel thread.
func (t *ProcessTable) commandOf(r *processRow) string {
	if r.Parent == kthreaddPID {
		return ""
	}
	f, err := scan.Open(t.path(r.PID, "cmdline"))
	if err != nil {
		return ""
	}
	defer f.Close()
	buf, data, err := f.ReadAll(t.buf)
	t.buf = buf
	if err != nil {
		return ""
	}
	return commandLine(data, r.Own)
}

// commandLine formats a cmdline file for the page. For other programs it shows only the name and
// the first argument, because any further argument may be a password. For pingd it shows everything
// but the secrets, because it knows which flags hold secrets.
func commandLine(data []byte, own bool) string {
	text := string(bytes.TrimRight(data, "\x00 "))
	var s string
	if own {
		s = redactOwnCommand(strings.Split(text, "\x00"))
	} else {
		// Some programs overwrite their arguments with a title that is separated by spaces.
		s = redactOtherCommand(strings.FieldsFunc(text, func(r rune) bool { return r == 0 || r == ' ' }))
	}
	if len(s) > maxCommand {
		s = s[:maxCommand]
	}
	return strings.ToValidUTF8(s, "\uFFFD")
}

// redactOwnCommand returns the command line of a pingd with its secrets hidden.
func redactOwnCommand(words []string) string {
	hideNext := false
	for i, w := range words {
		name, _, hasValue := strings.Cut(w, "=")
		switch {
		case hideNext:
			words[i], hideNext = "***", false
		case !isSecretFlag(name):
			words[i] = redactUserinfo(w)
		case hasValue:
			words[i] = name + "=***"
		default:
			hideNext = strings.HasPrefix(w, "-")
		}
	}
	return strings.Join(words, " ")
}

// redactOtherCommand returns the program and its first argument with any value hidden. For an
// interpreter, it also includes the module or jar that is being run.
func redactOtherCommand(words []string) string {
	shown := min(len(words), 2)
	if len(words) > 2 && (words[1] == "-m" || words[1] == "-jar") {
		shown = 3
	}
	out := make([]string, 0, shown+1)
	for i, w := range words[:shown] {
		name, _, hasValue := strings.Cut(w, "=")
		switch {
		case i == 0:
		case hasValue:
			w = name + "=***"
		case len(w) > 2 && w[0] == '-' && w[1] != '-' && w != "-jar": // -pPASSWORD
			w = w[:2] + "***"
		}
		out = append(out, redactUserinfo(w))
	}
	if len(words) > shown {
		out = append(out, "…")
	}
	return strings.Join(out, " ")
}

// redactUserinfo hides the user and password in an address such as redis://:PASSWORD@h1.
func redactUserinfo(word string) string {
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

// isSecretFlag reports whether a flag or variable seems to contain a password or a secret
// URL.
func isSecretFlag(name string) bool {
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
