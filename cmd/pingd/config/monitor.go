package config

import (
	"errors"
	"net"
	"net/mail"
	"net/url"
	"strings"
	"time"

	"pingd/monitor/alert"
	"pingd/monitor/notify"
)

// MonitorOptions holds the settings of the monitor role.
type MonitorOptions struct {
	MonitorProc    string        `default:"/proc" placeholder:"DIR" roles:"monitor" complete:"dir" help:"Where the host's /proc is mounted in a container; also $HOST_PROC."`
	MonitorSys     string        `default:"/sys" placeholder:"DIR" roles:"monitor" complete:"dir" help:"Where the host's /sys is mounted in a container; also $HOST_SYS."`
	MonitorRoot    string        `placeholder:"DIR" roles:"monitor" complete:"dir" help:"Where the host's / is mounted in a container, to measure its disks; also $HOST_ROOT."`
	MonitorDocker  string        `default:"/var/run/docker.sock" placeholder:"SOCKET" roles:"monitor" complete:"file" help:"Socket of the container engine, used to look up container names; off disables it."`
	MonitorHistory time.Duration `default:"720h" placeholder:"TIME" roles:"monitor" help:"How long history is kept on disk, under --data; 0s keeps only the last hour, in memory."`
	MonitorAlert   []string      `sep:"none" placeholder:"RULE" roles:"monitor" help:"An alert rule, repeatable; \"oom_kill: off\" disables a built-in one. docs/monitoring.md has the syntax."`

	MonitorWebhook   string   `placeholder:"URL" roles:"monitor" secret:"url" help:"URL to post alerts to, in Prometheus Alertmanager's format."`
	MonitorSlack     string   `placeholder:"URL" roles:"monitor" secret:"url" help:"Incoming webhook of Slack, Mattermost or a compatible service to post alerts to."`
	MonitorPost      []string `sep:"none" placeholder:"URL [BODY]" roles:"monitor" secret:"url" help:"URL to post each alert to, with an optional body template; repeatable. docs/monitoring.md has templates for ntfy, Telegram, PagerDuty and Discord."`
	MonitorHeartbeat string   `placeholder:"URL" roles:"monitor" secret:"url" help:"URL to call every minute while clients are being served. A service such as healthchecks.io notifies you when the calls stop."`
	MonitorMailTo    []string `placeholder:"ADDRESS,..." roles:"monitor" help:"Email addresses to send alerts to; requires --monitor-smtp."`
	MonitorMailFrom  string   `placeholder:"ADDRESS" roles:"monitor" help:"Sender of alert emails (default: --monitor-smtp-user if it is an email address, otherwise pingd@NAME)."`
	MonitorSMTP      string   `name:"monitor-smtp" placeholder:"HOST:PORT" roles:"monitor" help:"Mail server. Port 465 uses implicit TLS; other ports use STARTTLS if the server offers it."`
	MonitorSMTPUser  string   `name:"monitor-smtp-user" placeholder:"NAME" roles:"monitor" help:"User name for the mail server; requires --monitor-smtp-file."`
	MonitorSMTPFile  string   `name:"monitor-smtp-file" placeholder:"FILE" roles:"monitor" complete:"file" help:"File with the password for the mail server."`
	MonitorURL       string   `name:"monitor-url" placeholder:"URL" roles:"monitor" help:"URL of the monitor page, for links in alerts (default: derived from --admin-addr)."`
	MonitorActions   bool     `roles:"monitor" help:"Allow users who know the secret to make changes on the monitor page, such as silencing alerts or draining backends. Otherwise the page is read-only."`
}

const maxHistory = 400 * 24 * time.Hour

// checkMonitor validates the settings of the monitor role. v.invalid takes the flag, its value, the
// rule that the value breaks and an example of a valid value. v.report takes the setting as the
// user wrote it, the rule and a free-form hint.
func (v *validator) checkMonitor() {
	o := v.options
	if !o.Starts(Monitor) {
		return
	}
	v.checkDuration("monitor-history", o.MonitorHistory, 0, maxHistory, "720h")
	if o.MonitorHistory > 0 && o.MonitorHistory < 24*time.Hour {
		v.invalid("monitor-history", o.MonitorHistory, "must be at least 24h, or 0s to keep no history on disk", "24h")
	}
	for _, line := range o.MonitorAlert {
		var parseErr *alert.ParseError
		if _, err := alert.Parse(line); errors.As(err, &parseErr) {
			at := o.Given["monitor-alert"]
			v.report(at.format("monitor-alert", line), parseErr.Reason, parseErr.Hint)
		}
	}
	for _, a := range [...]struct{ flag, address string }{
		{"monitor-webhook", o.MonitorWebhook},
		{"monitor-slack", o.MonitorSlack},
		{"monitor-heartbeat", o.MonitorHeartbeat},
		{"monitor-url", o.MonitorURL},
	} {
		if a.address != "" && !isHTTPURL(a.address) {
			v.invalid(a.flag, a.address, "must be a URL that begins with http:// or https://", "https://alerts.example.org/hook")
		}
	}
	for _, line := range o.MonitorPost {
		address, body := SplitPost(line)
		at := o.Given["monitor-post"]
		if !isHTTPURL(address) {
			v.report(at.format("monitor-post", line), "must begin with an http:// or https:// URL", "--monitor-post=https://ntfy.sh/TOPIC")
		} else if err := notify.CheckTemplate(body); err != nil {
			v.report(at.format("monitor-post", line), "the body "+err.Error(), `--monitor-post='https://h/hook {"text": "{text}"}'`)
		}
	}
	v.checkMail()
	if o.MonitorActions && len(o.OperatorPasswords()) == 0 {
		v.report(v.format("monitor-actions", true), "without a secret, anyone who can reach the page could change things", "--secret-file=pingd.secret, created with "+createSecretCommand("pingd.secret"))
	}
}

func isHTTPURL(address string) bool {
	u, err := url.Parse(address)
	return err == nil && u.Host != "" && (u.Scheme == "http" || u.Scheme == "https")
}

// SplitPost splits a value of --monitor-post into the URL and the body template.
func SplitPost(line string) (address, body string) {
	address, body, _ = strings.Cut(strings.TrimSpace(line), " ")
	return address, strings.TrimSpace(body)
}

// checkMail validates the settings for alert emails.
func (v *validator) checkMail() {
	o := v.options
	for _, to := range o.MonitorMailTo {
		if _, err := mail.ParseAddress(to); err != nil {
			v.invalid("monitor-mail-to", strings.Join(o.MonitorMailTo, ","), "is not a list of mail addresses", "ops@example.org")
			break
		}
	}
	if o.MonitorMailFrom != "" {
		if _, err := mail.ParseAddress(o.MonitorMailFrom); err != nil {
			v.invalid("monitor-mail-from", o.MonitorMailFrom, "is not a mail address", "pingd@example.org")
		}
	}
	if o.MonitorSMTP != "" {
		if host, port, err := net.SplitHostPort(o.MonitorSMTP); err != nil || host == "" || port == "" {
			v.invalid("monitor-smtp", o.MonitorSMTP, "must be host:port", "mail.example.org:587")
		}
	}
	switch {
	case len(o.MonitorMailTo) > 0 && o.MonitorSMTP == "":
		v.report(v.format("monitor-mail-to", strings.Join(o.MonitorMailTo, ",")), "needs a mail server", "--monitor-smtp=mail.example.org:587")
	case len(o.MonitorMailTo) == 0 && o.MonitorSMTP != "":
		v.report(v.format("monitor-smtp", o.MonitorSMTP), "needs a recipient", "--monitor-mail-to=ops@example.org")
	}
	if (o.MonitorSMTPUser == "") != (o.MonitorSMTPFile == "") {
		v.report("--monitor-smtp-user and --monitor-smtp-file", "must be set together", "--monitor-smtp-user=pingd --monitor-smtp-file=mail.secret")
	}
}

// AlertRules returns the built-in alert rules with the changes and additions of --monitor-alert.
// The options must be valid.
func (o *Options) AlertRules() []alert.Rule {
	var custom []alert.Rule
	for _, line := range o.MonitorAlert {
		if r, err := alert.Parse(line); err == nil {
			custom = append(custom, r)
		}
	}
	return alert.Override(alert.Defaults(), custom)
}
