package notify

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"pingd/monitor/alert"
)

// Post returns a channel that posts each notice by itself to a service such as ntfy, Telegram,
// PagerDuty or Discord. body is a template with the words of Fill; empty: the text alone.
func Post(address, body string) Channel {
	if body == "" {
		body = "{text}"
	}
	p := &post{kind: "post", address: address, client: newClient(), single: true}
	p.encode = func(m Message) any { return rawBody{Fill(body, m), isJSON(body)} }
	return p
}

// rawBody is a body that is sent as it is.
type rawBody struct {
	text string
	json bool
}

// isJSON reports whether a template is JSON, and not text that begins with one of our words.
func isJSON(template string) bool {
	template = strings.TrimSpace(template)
	inner, object := strings.CutPrefix(template, "{")
	return object && strings.HasPrefix(strings.TrimSpace(inner), `"`) || strings.HasPrefix(template, "[")
}

// Services limit the length of texts: PagerDuty the title to 1024 characters, Discord the text to
// 2000.
const maxTitle, maxText = 500, 1900

// Fill replaces words in a template by what the first notice of a message says:
//
//	{title}     what is wrong, or well again
//	{text}      the same with since when, what still works, the next step, and the page's address
//	{severity}  critical, warning or info
//	{action}    trigger, or resolve when it is over
//	{id}        the same for all messages about a problem
//	{node}      the monitor that sends it
//	{url}       the address of its page
//
// In a template that is JSON they are written as JSON has it.
func Fill(template string, m Message) string {
	template = strings.TrimSpace(template)
	n := &m.Notices[0]
	lines := append([]string{Line(n)}, Details(n)...)
	if m.Page != "" {
		lines = append(lines, m.Page)
	}
	severity, action := severity(n.Severity), "trigger"
	if n.Severity == alert.Clear {
		severity, action = "info", "resolve"
	}
	var pairs []string
	for _, w := range [...][2]string{
		{"{title}", shorten(n.Summary(), maxTitle)},
		{"{text}", shorten(strings.Join(lines, "\n"), maxText)},
		{"{severity}", severity},
		{"{action}", action},
		{"{id}", n.ID},
		{"{node}", m.Node},
		{"{url}", m.Page},
	} {
		value := w[1]
		if isJSON(template) {
			value = inJSON(value)
		}
		pairs = append(pairs, w[0], value)
	}
	return strings.NewReplacer(pairs...).Replace(template)
}

// inJSON returns a text as it stands between the quotes of a JSON string.
func inJSON(s string) string {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(s) // a string cannot fail
	return strings.TrimSuffix(strings.TrimPrefix(strings.TrimSpace(b.String()), `"`), `"`)
}

func shorten(s string, most int) string {
	if r := []rune(s); len(r) > most {
		return string(r[:most-1]) + "…"
	}
	return s
}

// CheckTemplate returns what is wrong with a template.
func CheckTemplate(template string) error {
	text := Fill(template, Message{Notices: []Notice{{Title: "\"a\"\n"}}})
	if isJSON(template) && !json.Valid([]byte(text)) {
		return errors.New("begins as JSON and is none")
	}
	return nil
}

// Heartbeat calls a URL. A service there, such as healthchecks.io or a push monitor of Uptime Kuma, tells
// people when the calls stay away.
func Heartbeat(ctx context.Context, address string) error {
	return sendHeartbeat(ctx, newClient(), address)
}

func sendHeartbeat(ctx context.Context, client *http.Client, address string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return errors.New("the address is invalid") // without it: it is a secret
	}
	req.Header.Set("User-Agent", "pingd")
	resp, err := client.Do(req)
	if err != nil {
		return withoutURL(err)
	}
	_ = resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		return fmt.Errorf("%s answers %s", req.URL.Host, resp.Status)
	}
	return nil
}
