package supervisor

import (
	"errors"
	"fmt"
	"strings"
)

// ErrProcfile is wrapped by the errors of ParseProcfile.
var ErrProcfile = errors.New("not a line of a Procfile")

// ParseProcfile parses a Procfile, which has one "name: command" per line. Each command runs in a
// shell. Only the program named web serves requests.
func ParseProcfile(text string) ([]Program, error) {
	var all []Program
	text = strings.TrimPrefix(text, "\ufeff")
	text = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text)
	number := 0
	for line := range strings.SplitSeq(text, "\n") {
		number++
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		name, command, ok := strings.Cut(line, ":")
		name, command = strings.TrimSpace(name), strings.TrimSpace(command)
		if !ok || command == "" || !isValidName(name) {
			return nil, fmt.Errorf("line %d: %w: %.80q\nhint: web: gunicorn app.wsgi -b 0.0.0.0:$PORT", number, ErrProcfile, line)
		}
		for _, p := range all {
			if p.Name == name {
				return nil, fmt.Errorf("line %d: %w: %s is there twice\nhint: --copies=%[3]s=2 starts two", number, ErrProcfile, name)
			}
		}
		if name == "release" {
			continue // meant to run once per deployment, but here it would run on every machine
		}
		all = append(all, Program{Name: name, Args: []string{"/bin/sh", "-c", withExec(command)}, Copies: 1, Serves: name == "web"})
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%w: there is no program in it\nhint: web: gunicorn app.wsgi -b 0.0.0.0:$PORT", ErrProcfile)
	}
	return all, nil
}

func isValidName(s string) bool {
	bad := func(r rune) bool {
		return r != '-' && r != '_' && (r < '0' || r > '9') && (r < 'a' || r > 'z') && (r < 'A' || r > 'Z')
	}
	return s != "" && len(s) <= 60 && !strings.ContainsFunc(s, bad)
}

// withExec prefixes a simple command with exec, so that the program replaces the shell and receives
// signals directly.
func withExec(command string) string {
	if strings.ContainsAny(command, ";&|<>(){}`\n") {
		return command
	}
	first, _, _ := strings.Cut(command, " ")
	switch {
	case strings.Contains(first, "="):
		return "exec env " + command
	case first == "exec" || first == "cd" || first == "export" || first == "." || first == "source":
		return command
	}
	return "exec " + command
}
