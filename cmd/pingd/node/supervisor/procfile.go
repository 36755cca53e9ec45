package supervisor

import (
	"errors"
	"fmt"
	"strings"
)

// ErrProcfile is wrapped by the errors of ParseProcfile.
var ErrProcfile = errors.New("not a line of a Procfile")

// ParseProcfile reads the programs of a Procfile, one "name: command" a line. The one named
// web serves. Each runs in a shell.
func ParseProcfile(text string) ([]Program, error) {
	var all []Program
	text = strings.TrimPrefix(text, "\ufeff")
	text = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text)
	number := 0
	for line := range strings.SplitSeq(text, "\n") {
		number++
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		name, command, ok := strings.Cut(line, ":")
		name, command = strings.TrimSpace(name), strings.TrimSpace(command)
		if !ok || command == "" || !isName(name) {
			return nil, fmt.Errorf("line %d: %w: %.80q\nhint: web: gunicorn app.wsgi -b 0.0.0.0:$PORT", number, ErrProcfile, line)
		}
		for _, p := range all {
			if p.Name == name {
				return nil, fmt.Errorf("line %d: %w: %s is there twice\nhint: --copies=%[3]s=2 starts two", number, ErrProcfile, name)
			}
		}
		if name == "release" {
			continue // what a platform runs once for each version; here each machine would
		}
		all = append(all, Program{Name: name, Args: []string{"/bin/sh", "-c", direct(command)}, Copies: 1, Serves: name == "web"})
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%w: there is no program in it\nhint: web: gunicorn app.wsgi -b 0.0.0.0:$PORT", ErrProcfile)
	}
	return all, nil
}

func isName(s string) bool {
	bad := func(r rune) bool {
		return r != '-' && r != '_' && (r < '0' || r > '9') && (r < 'a' || r > 'z') && (r < 'A' || r > 'Z')
	}
	return s != "" && len(s) <= 60 && !strings.ContainsFunc(s, bad)
}

// direct lets the shell become the program if it is only one, so that signals reach that.
func direct(command string) string {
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
