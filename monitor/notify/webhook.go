package notify

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"pingd/monitor/alert"
)

// httpChannel is a channel that posts each message to a URL.
type httpChannel struct {
	kind    string // webhook, slack or post
	address string
	client  *http.Client
	encode  func(Message) any // returns a rawBody, or a value to be encoded as JSON
	// joined also sends the notices that only add alerts to a problem. A problem is a group of
	// alerts with one cause, and a notice reports a change to a problem.
	joined bool
	single bool // send each notice in its own request
}

// Wants implements selectiveChannel.
func (p *httpChannel) Wants() (joined, single bool) { return p.joined, p.single }

// Webhook returns a channel that posts the JSON of Prometheus's Alertmanager
// (webhook_config, data version 4).
func Webhook(address string) Channel {
	return &httpChannel{kind: "webhook", address: address, client: newClient(), encode: encodeAlertmanager, joined: true}
}

// Slack returns a channel for incoming webhooks of Slack, Mattermost, Rocket.Chat and
// similar services.
func Slack(address string) Channel {
	return &httpChannel{kind: "slack", address: address, client: newClient(), encode: encodeSlack}
}

func newClient() *http.Client {
	return &http.Client{
		// A redirect would send the message, and the secret in the URL, to another server.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		// Notifications are rare, so an idle connection would only time out.
		Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true},
	}
}

// Name includes only the host of the URL, because the path often contains a secret.
func (p *httpChannel) Name() string {
	u, err := url.Parse(p.address)
	if err != nil {
		return p.kind
	}
	return p.kind + " " + u.Host
}

func (p *httpChannel) Send(ctx context.Context, m Message) error {
	contentType := "application/json"
	var body []byte
	var err error
	content := p.encode(m)
	if raw, ok := content.(rawBody); ok {
		body = []byte(raw.text)
		if !raw.json {
			contentType = "text/plain; charset=utf-8"
		}
	} else if body, err = json.Marshal(content); err != nil {
		return fmt.Errorf("%w: encode: %w", ErrRefused, err)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, p.address, bytes.NewReader(body))
	if err != nil {
		return fmt.Errorf("%w: %s", ErrRefused, p.Name())
	}
	req.Header.Set("Content-Type", contentType)
	req.Header.Set("User-Agent", "pingd")
	resp, err := p.client.Do(req)
	if err != nil {
		return fmt.Errorf("post to %s: %w", p.Name(), withoutURL(err))
	}
	defer resp.Body.Close()
	excerpt, _ := io.ReadAll(io.LimitReader(resp.Body, 200)) // for the log only
	err = fmt.Errorf("post to %s: %s %s", p.Name(), resp.Status, strings.ToValidUTF8(strings.TrimSpace(string(excerpt)), "?"))
	switch code := resp.StatusCode; {
	case code/100 == 2:
		return nil
	case code == http.StatusTooManyRequests, code == http.StatusServiceUnavailable:
		seconds, _ := strconv.Atoi(resp.Header.Get("Retry-After")) // 0 if it is missing or a date
		return &RetryAfterError{Wait: time.Duration(max(0, seconds)) * time.Second, Err: err}
	case code/100 == 5, code == http.StatusRequestTimeout:
		return err
	}
	return fmt.Errorf("%w: %w", ErrRefused, err)
}

// withoutURL returns an error of an http.Client without the URL, which is often a secret.
func withoutURL(err error) error {
	var u *url.Error
	if errors.As(err, &u) {
		return u.Err
	}
	return err
}

// alertmanagerMessage is the JSON that Alertmanager posts.
type alertmanagerMessage struct {
	Version           string              `json:"version"`
	GroupKey          string              `json:"groupKey"`
	TruncatedAlerts   int                 `json:"truncatedAlerts"`
	Status            string              `json:"status"`
	Receiver          string              `json:"receiver"`
	GroupLabels       map[string]string   `json:"groupLabels"`
	CommonLabels      map[string]string   `json:"commonLabels"`
	CommonAnnotations map[string]string   `json:"commonAnnotations"`
	ExternalURL       string              `json:"externalURL"`
	Alerts            []alertmanagerAlert `json:"alerts"`
}

type alertmanagerAlert struct {
	Status       string            `json:"status"`
	Labels       map[string]string `json:"labels"`
	Annotations  map[string]string `json:"annotations"`
	StartsAt     time.Time         `json:"startsAt"`
	EndsAt       time.Time         `json:"endsAt"`
	GeneratorURL string            `json:"generatorURL"`
	Fingerprint  string            `json:"fingerprint"`
}

// encodeAlertmanager lists every alert of every notice. The message is firing if any of its alerts
// is. A notice is about one problem: Change is its main alert, More holds its other alerts, Works
// says what still works, and Do is the next step.
func encodeAlertmanager(m Message) any {
	payload := alertmanagerMessage{
		Version: "4", GroupKey: "pingd/" + m.Node, Status: "resolved", Receiver: "pingd",
		GroupLabels: map[string]string{"instance": m.Node, "job": "pingd"}, ExternalURL: m.Page,
	}
	for i := range m.Notices {
		n := &m.Notices[i]
		for j, c := range append([]alert.Change{n.Change}, n.More...) {
			a := newAlertmanagerAlert(m, &c)
			if j == 0 && n.Title != "" {
				a.Annotations["summary"] = n.Title
			}
			for name, text := range map[string]string{"description": n.Works, "action": n.Do} {
				if text != "" && a.Status == "firing" {
					a.Annotations[name] = text
				}
			}
			if a.Status == "firing" {
				payload.Status = "firing"
			}
			payload.Alerts = append(payload.Alerts, a)
		}
	}
	payload.CommonLabels = commonPairs(payload.Alerts, func(a *alertmanagerAlert) map[string]string { return a.Labels })
	payload.CommonAnnotations = commonPairs(payload.Alerts, func(a *alertmanagerAlert) map[string]string { return a.Annotations })
	return payload
}

// newAlertmanagerAlert converts one alert. A resolved alert is labeled with the severity that it
// had before (c.Before).
func newAlertmanagerAlert(m Message, c *alert.Change) alertmanagerAlert {
	a := alertmanagerAlert{
		Status: "firing",
		Labels: map[string]string{
			"alertname": c.Rule, "instance": m.Node, "job": "pingd", "series": c.Series, "severity": prometheusSeverity(max(c.Severity, c.Before)),
		},
		Annotations: map[string]string{"summary": c.Text(), "value": strconv.FormatFloat(c.Value, 'g', 6, 64), "unit": c.Unit},
		StartsAt:    time.Unix(c.Since, 0).UTC(), GeneratorURL: m.Page, Fingerprint: fingerprint(m.Node, &c.Alert),
	}
	if c.Subject != "" {
		a.Labels["subject"] = c.Subject
	}
	if c.Severity == alert.Clear {
		a.Status, a.EndsAt = "resolved", time.Unix(c.Changed, 0).UTC()
	} else {
		a.Labels["severity"] = prometheusSeverity(c.Severity)
	}
	return a
}

// commonPairs returns the labels or annotations that all alerts share, as Alertmanager does.
func commonPairs(all []alertmanagerAlert, of func(*alertmanagerAlert) map[string]string) map[string]string {
	out := map[string]string{}
	for name, value := range of(&all[0]) {
		differs := func(a alertmanagerAlert) bool { return of(&a)[name] != value }
		if !slices.ContainsFunc(all, differs) {
			out[name] = value
		}
	}
	return out
}

// prometheusSeverity returns the label that Prometheus rules commonly use.
func prometheusSeverity(s alert.Severity) string {
	if s == alert.Crit {
		return "critical"
	}
	return "warning"
}

// fingerprint identifies an alert of a node, so that receivers can match its resolution with it.
func fingerprint(node string, a *alert.Alert) string {
	h := fnv.New64a()
	_, _ = h.Write([]byte(node + "/" + a.ID())) // writes to a hash do not fail
	return strconv.FormatUint(h.Sum64(), 16)
}

type slackMessage struct {
	Text        string            `json:"text"`
	Attachments []slackAttachment `json:"attachments"`
}

type slackAttachment struct {
	Color     string `json:"color"`
	Title     string `json:"title"`
	TitleLink string `json:"title_link,omitempty"`
	Text      string `json:"text"`
	Fallback  string `json:"fallback"`
	Footer    string `json:"footer"`
	TS        int64  `json:"ts"`
}

func encodeSlack(m Message) any {
	out := slackMessage{Text: escapeSlack(m.Headline())}
	for i := range m.Notices {
		n := &m.Notices[i]
		text := escapeSlack(strings.Join(append([]string{Line(n)}, Details(n)...), "\n"))
		out.Attachments = append(out.Attachments, slackAttachment{
			Color: map[alert.Severity]string{alert.Clear: "good", alert.Warn: "warning", alert.Crit: "danger"}[n.Severity],
			Title: escapeSlack(n.Rule), TitleLink: m.Page, Text: text, Fallback: text, Footer: "pingd " + escapeSlack(m.Node), TS: n.Changed,
		})
	}
	return out
}

// escapeSlack prevents Slack from reading names as markup, such as mentions.
func escapeSlack(s string) string {
	return strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;").Replace(s)
}
