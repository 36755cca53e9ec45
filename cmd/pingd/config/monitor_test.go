package config

import (
	"bytes"
	"strings"
	"testing"
	"time"
)

// An invalid setting of the monitor is refused. want and hint are parts of the message and of its
// hint.
func TestMonitorMistakes(t *testing.T) {
	// In args, | stands for a space within an argument.
	for _, tt := range []struct{ args, want, hint string }{
		{"--monitor-alert=nonsense", "--monitor-alert=nonsense: a rule begins with its name", "10min_cpu_usage: cpu.busy"},
		{"--monitor-alert=a:nonsense.x|warn|>|1", `there is no series "nonsense.x"`, "they begin with"},
		{"--monitor-alert=a:diks.util|warn|>|1", `there is no series "diks.util"`, "disk.util"},
		{"--monitor-alert=a:cpu.busy|warn|>|80|clear|90", "clear 90 is beyond", "clear 80"},
		{"--monitor-webhook=hooks.example.org", "must be a URL that begins with http", "--monitor-webhook=https://"},
		{"--monitor-post=ntfy.sh/x", "must begin with an http:// or https:// URL", "--monitor-post=https://"},
		{"--monitor-heartbeat=hc-ping.com/x", "must be a URL", "--monitor-heartbeat=https://"},
		{"--monitor-slack=ftp://x/y", "--monitor-slack=ftp://x/y", "--monitor-slack=https://"},
		{"--monitor-url=/page", "--monitor-url=/page", "--monitor-url=https://"},
		{"--monitor-history=1h", "must be at least 24h, or 0s to keep no history on disk", "--monitor-history=24h"},
		{"--monitor-history=-1s", "must be from 0s to", "--monitor-history=720h"},
		{"--monitor-mail-to=ops@example.org", "needs a mail server", "--monitor-smtp="},
		{"--monitor-smtp=mail:25", "needs a recipient", "--monitor-mail-to="},
		{"--monitor-mail-to=ops --monitor-smtp=mail:25", "is not a list of mail addresses", "ops@example.org"},
		{"--monitor-mail-to=a@b.org --monitor-smtp=mail", "must be host:port", "mail.example.org:587"},
		{"--monitor-mail-to=a@b.org --monitor-smtp=mail:25 --monitor-mail-from=x", "is not a mail address", "pingd@example.org"},
		{"--monitor-smtp-user=pingd", "must be set together", "--monitor-smtp-file=mail.secret"},
		{"--monitor-actions", "anyone who can reach the page could change things", "--secret-file=pingd.secret"},
		{"--role=proxy --backend=a:1 --monitor-alert=a:off", "belongs to role monitor", "leave --monitor-alert out"},
	} {
		args := strings.Fields(tt.args)
		for i := range args {
			args[i] = strings.ReplaceAll(args[i], "|", " ")
		}
		l := Load(append([]string{"--name=n1"}, args...), Sources{}, nil)
		text := ""
		for _, p := range l.Problems {
			text += p.Error() + "\n"
		}
		if !strings.Contains(text, tt.want) || !strings.Contains(text, tt.hint) || len(l.Problems) == 0 {
			t.Errorf("%s: got %q\nwant %q and hint %q", tt.args, text, tt.want, tt.hint)
		}
	}
}

// A file can disable a built-in alert rule (oom_kill), add a rule (my_queue) and change a built-in
// rule (10min_cpu_usage). The other built-in rules, such as no_leader, remain.
func TestAlertRulesFromAFile(t *testing.T) {
	file := `
name = n1
monitor-alert = oom_kill: off
monitor-alert = my_queue: requests.queue min 10s crit > 5 # of the proxies
monitor-alert = "10min_cpu_usage: cpu.busy avg 5m warn > 50"
`
	l := Load([]string{"--config=c"}, fakeSources(map[string]string{"c": file}), nil)
	if len(l.Problems) > 0 {
		t.Fatal(l.Problems)
	}
	text := ""
	for _, r := range l.Options.AlertRules() {
		text += r.String() + "\n"
	}
	hasOOMKill := strings.Contains(text, "oom_kill:") && !strings.Contains(text, "cgroup_oom_kill:")
	if hasOOMKill || strings.Contains(text, "\noom_kill") {
		t.Error("a disabled rule is still there")
	}
	for _, want := range []string{"my_queue: requests.queue min 10s crit > 5\n", "10min_cpu_usage: cpu.busy avg 5m warn > 50\n", "no_leader: "} {
		if !strings.Contains(text, want) {
			t.Errorf("rules lack %q:\n%s", want, text)
		}
	}
	bad := Load([]string{"--config=c"}, fakeSources(map[string]string{"c": "name = n1\nmonitor-alert = x: cpu.busy\n"}), nil)
	if len(bad.Problems) != 1 || !strings.Contains(bad.Problems[0].Error(), "c:2: monitor-alert = x: cpu.busy: a rule needs a level") {
		t.Errorf("problems %v", bad.Problems)
	}
}

func TestAlertRulesFromTheEnvironment(t *testing.T) {
	l := Load([]string{"--name=n1"}, fakeSources(nil, "PINGD_MONITOR_ALERT=oom_kill: off, mine: load.1 warn > 9", "HOST_ROOT=/host/root"), nil)
	if len(l.Problems) > 0 || len(l.Options.MonitorAlert) != 2 || l.Options.MonitorRoot != "/host/root" {
		t.Errorf("rules %q, root %q, problems %v", l.Options.MonitorAlert, l.Options.MonitorRoot, l.Problems)
	}
}

// The body template of --monitor-post is optional. A template in JSON must have its placeholders
// inside strings.
func TestPostTemplates(t *testing.T) {
	for value, valid := range map[string]bool{`https://h/x {"text": "{text}"}`: true, "https://h/x": true, `https://h/x {"text": {text}}`: false} {
		if l := Load([]string{"--role=monitor", "--monitor-post=" + value}, fakeSources(nil), nil); (len(l.Problems) == 0) != valid {
			t.Errorf("%s: %v", value, l.Problems)
		}
	}
}

// A webhook's URL contains its key, which must not be printed.
func TestWebhookURLsAreMasked(t *testing.T) {
	var text bytes.Buffer
	Print(&text, validOptions(t, "--role=monitor", "--monitor-slack=https://hooks.example.org/services/T0/KEY", "--monitor-webhook=http://user:KEY@h/x?KEY",
		"--monitor-heartbeat=https://hc.example.org/KEY", `--monitor-post=https://a.example.org/KEY {"key": "KEY"}`, "--monitor-post=https://b.example.org/KEY"))
	if strings.Contains(text.String(), "KEY") || !strings.Contains(text.String(), "monitor-slack = https://hooks.example.org/***") || !strings.Contains(text.String(), "monitor-webhook = http://h/***") ||
		!strings.Contains(text.String(), "monitor-post = https://a.example.org/*** ***") || !strings.Contains(text.String(), "monitor-post = https://b.example.org/***") {
		t.Errorf("got\n%s", &text)
	}
	if maskURL("://") != "***" {
		t.Error(maskURL("://"))
	}
}

func TestMonitorAccepts(t *testing.T) {
	o := validOptions(t, "--monitor-mail-to=a@b.org,Ops <ops@b.org>", "--monitor-smtp=mail:587", "--monitor-smtp-user=u", "--monitor-smtp-file=f",
		"--monitor-history=0s", "--monitor-url=https://mon.example.org/", "--monitor-docker=off")
	if len(o.MonitorMailTo) != 2 || o.MonitorHistory != 0 {
		t.Errorf("options %+v", o.MonitorOptions)
	}
	if o := validOptions(t); o.MonitorHistory != 720*time.Hour {
		t.Errorf("history %v", o.MonitorHistory)
	}
}
