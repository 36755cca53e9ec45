package config

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"
)

// confExamples holds the example values that docs/pingd.conf shows for settings without a default.
var confExamples = map[string]string{
	"name": "node1", "advertise": "10.0.0.1", "join": "h1,h2,h3", "secret-file": "/etc/pingd.secret",
	"admin-host": "pingd.example.org", "backend": "127.0.0.1:9001 weight=3 check=/healthz",
	"route": "shop.example.org/cart=/app/cart/", "sticky": "SERVER", "rate-limit": "100/s burst=200", "proxy-trusted": "10.0.0.0/8",
	"etcd-addr": ":2379", "etcd-quota": "2gb", "etcd-history": "1h,64mb",
}

const confHeader = `# /etc/pingd.conf: every setting of pingd, commented out, with its default or an example.
# Check it with: pingd --check --config=/etc/pingd.conf
# The command line and variables (PINGD_PROXY_ADDR=:80) override this file.
#
# A cluster of three machines h1, h2, h3 that survives the loss of one; the same file on each:
#
#   bind        = 0.0.0.0
#   secret-file = /etc/pingd.secret
#   join        = h1,h2,h3
#   expect      = 3
`

// exampleConf returns docs/pingd.conf as generated from the grammar.
func exampleConf() string {
	m := allSettings()
	var b strings.Builder
	b.WriteString(confHeader)
	for _, s := range sections {
		b.WriteString("\n# ---- " + s.title + "\n")
		for _, f := range m.settings() {
			if f.Tag.Get("roles") != s.roles || f.Name == "config" || f.Name == "check" {
				continue
			}
			line := "#"
			b.WriteString("\n")
			for word := range strings.FieldsSeq(f.Help) {
				if len(line)+1+len(word) > helpWidth {
					b.WriteString(line + "\n")
					line = "#"
				}
				line += " " + word
			}
			value, shown := confExamples[f.Name]
			switch {
			case shown:
			case f.IsBool() && !f.HasDefault:
				value = "false"
			default:
				value = f.Default
			}
			b.WriteString(line + "\n#" + f.Name + " = " + value + "\n")
		}
	}
	return b.String()
}

// docs/pingd.conf must have every setting with its default. PINGD_TEST_UPDATE=1 writes it. The file
// must also load without problems or warnings, both as it is and with every setting uncommented.
func TestExampleFile(t *testing.T) {
	const path = "../../../docs/pingd.conf"
	want := exampleConf()
	if os.Getenv("PINGD_TEST_UPDATE") != "" {
		if err := os.WriteFile(path, []byte(want), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if string(text) != want {
		t.Errorf("%s is out of date: run this test with PINGD_TEST_UPDATE=1", path)
	}
	files := map[string]string{"as it is": want, "uncommented": regexp.MustCompile(`(?m)^#([a-z])`).ReplaceAllString(want, "$1")}
	for how, file := range files {
		l := Load([]string{"--config=f", "--name=n"}, Sources{
			ReadFile: func(name string) ([]byte, error) {
				if name == "f" {
					return []byte(file), nil
				}
				return []byte("hush\n"), nil
			},
			Stat: func(string) (fs.FileInfo, error) { return nil, fs.ErrNotExist },
		}, nil)
		for _, p := range append(l.Problems, asProblems(l.Warnings)...) {
			t.Errorf("%s: %v", how, p)
		}
	}
}

func asProblems(warnings []string) []Problem {
	var all []Problem
	for _, w := range warnings {
		all = append(all, Problem{Rule: w})
	}
	return all
}
