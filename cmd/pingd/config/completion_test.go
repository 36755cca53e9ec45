package config

import (
	"strings"
	"testing"

	"github.com/alecthomas/kong"
)

// specialTexts has help texts with characters that are special to shells.
type specialTexts struct {
	Way string `help:"It's [a] way: of \"$(sh)\". More." complete:"fast,slow" placeholder:"WAY"`
	On  bool   `help:"Switch it on."`

	Save struct {
		File string `arg:"" name:"FILE" help:"Where to."`
	} `cmd:"" help:"Save: 'all'. More."`
}

// specialCompletion returns the completion for the command line that specialTexts defines.
func specialCompletion(t *testing.T) completion {
	t.Helper()
	k, err := kong.New(&specialTexts{}, kong.NoDefaultHelp())
	if err != nil {
		t.Fatal(err)
	}
	c := completion{settings: k.Model.Flags}
	for _, node := range k.Model.Children {
		c.commands = append(c.commands, completedCommand{node, node.Flags})
	}
	return c
}

// Each shell's script quotes the help texts, so that the shell neither interprets nor runs them.
// The table lists fragments that each script must contain.
func TestCompletionScriptsQuote(t *testing.T) {
	for shell, want := range map[string][]string{
		"bash": {"--way)", `compgen -W "fast slow"`, `words="--help --way= --on"`, "save) words="},
		"zsh":  {`'--way=[It'\''s \[a\] way\: of "$(sh)"]:way:(fast slow)'`, `'--on[Switch it on]'`, `'save:Save\: '\''all'\'''`, "'1:file:_files'"},
		"fish": {`-l way -d 'It\'s [a] way: of "$(sh)"' -x -a 'fast slow'`, `-l on -d 'Switch it on'`, `-a save -d 'Save: \'all\''`},
	} {
		script := specialCompletion(t).script(shell)
		for _, w := range want {
			if !strings.Contains(script, w) {
				t.Errorf("%s: there is no %s in\n%s", shell, w, script)
			}
		}
	}
	if specialCompletion(t).script("tcsh") != "" {
		t.Error("a script for an unknown shell")
	}
}

func TestFirstSentence(t *testing.T) {
	for help, want := range map[string]string{
		"One.": "One", "One. Two.": "One", "What: a, b.": "What: a, b", "off, or (-).": "off, or (-)",
	} {
		if got := firstSentence(help); got != want {
			t.Errorf("%q: %q, want %q", help, got, want)
		}
	}
}

// The values that completion offers for a flag are exactly its valid values.
func TestOfferedValuesAreValid(t *testing.T) {
	for _, f := range allSettings().settings() {
		words, _, _ := completedValues(f)
		for _, w := range append(words, "nonsense") {
			if len(words) == 0 {
				continue
			}
			args := []string{"--" + f.Name + "=" + w, "--name=n"}
			// Some values are valid only together with other flags.
			switch f.Name {
			case "role":
				args = append(args, "--join=h1")
			case "proxy-http3":
				args = append(args, "--proxy-cert=shop.pem")
			case "tls-auth-clients":
				args = append(args, "--tls-cert=n.crt", "--tls-key=n.key", "--tls-ca=ca.crt")
			}
			problems := Load(args, Sources{}, nil).Problems
			if (len(problems) == 0) != (w != "nonsense") {
				t.Errorf("--%s=%s: %v", f.Name, w, problems)
			}
		}
	}
	if Completion("tcsh", nil) != "" {
		t.Error("a script for an unknown shell")
	}
}
