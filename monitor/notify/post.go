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

// Post returns a channel that posts each notice separately to a service such as ntfy, Telegram,
// PagerDuty or Discord. The body is a template with the placeholders that expandTemplate
// describes. An empty body means "{text}".
func Post(address, body string) Channel {
	if body == "" {
		body = "{text}"
	}
	p := &httpChannel{kind: "post", address: address, client: newClient(), single: true}
	p.encode = func(m Message) any { return rawBody{text: expandTemplate(body, m), json: isJSON(body)} }
	return p
}

// rawBody is a body that is sent as it is.
type rawBody struct {
	text string
	json bool
}

// isJSON reports whether a template is JSON, as opposed to plain text that starts with a
// placeholder.
func isJSON(template string) bool {
	template = strings.TrimSpace(template)
	inner, object := strings.CutPrefix(template, "{")
	startsWithKey := object && strings.HasPrefix(strings.TrimSpace(inner), `"`)
	return startsWithKey || strings.HasPrefix(template, "[")
}

// These limits keep texts within the limits of the services: PagerDuty allows 1024 characters in a
// title, and Discord allows 2000 in a text.
const maxTitle, maxText = 500, 1900

// expandTemplate replaces the placeholders in a template with values from the first notice of a message:
//
//	{title}     the problem or its resolution
//	{text}      the title, the start time, what still works, the next step and the page's URL
//	{severity}  critical, warning or info
//	{action}    trigger, or resolve when the problem is over
//	{id}        an ID that is the same for all messages about one problem
//	{node}      the monitor that sends the message
//	{url}       the URL of that monitor's page
//
// If the template is JSON, the values are escaped for use in JSON strings.
func expandTemplate(template string, m Message) string {
	template = strings.TrimSpace(template)
	n := &m.Notices[0]
	lines := append([]string{Line(n)}, Details(n)...)
	if m.Page != "" {
		lines = append(lines, m.Page)
	}
	severity, action := prometheusSeverity(n.Severity), "trigger"
	if n.Severity == alert.Clear {
		severity, action = "info", "resolve"
	}
	var pairs []string
	for _, placeholder := range [...][2]string{
		{"{title}", truncate(n.Summary(), maxTitle)},
		{"{text}", truncate(strings.Join(lines, "\n"), maxText)},
		{"{severity}", severity},
		{"{action}", action},
		{"{id}", n.ID},
		{"{node}", m.Node},
		{"{url}", m.Page},
	} {
		value := placeholder[1]
		if isJSON(template) {
			value = escapeJSON(value)
		}
		pairs = append(pairs, placeholder[0], value)
	}
	return strings.NewReplacer(pairs...).Replace(template)
}

// escapeJSON returns s as a JSON string without the enclosing quotes.
func escapeJSON(s string) string {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(s) // a string cannot fail
	return strings.TrimSuffix(strings.TrimPrefix(strings.TrimSpace(b.String()), `"`), `"`)
}

func truncate(s string, maxRunes int) string {
	if r := []rune(s); len(r) > maxRunes {
		return string(r[:maxRunes-1]) + "…"
	}
	return s
}

// CheckTemplate returns an error if a JSON template does not produce valid JSON.
func CheckTemplate(template string) error {
	text := expandTemplate(template, Message{Notices: []Notice{{Title: "\"a\"\n"}}})
	if isJSON(template) && !json.Valid([]byte(text)) {
		return errors.New("starts like JSON but is not valid JSON")
	}
	return nil
}

// Heartbeat sends a GET request to a service such as healthchecks.io or a push monitor of Uptime
// Kuma. Such a service raises an alarm when the requests stop.
func Heartbeat(ctx context.Context, address string) error {
	return sendHeartbeat(ctx, newClient(), address)
}

func sendHeartbeat(ctx context.Context, client *http.Client, address string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return errors.New("the address is invalid") // the address is a secret, so it is not quoted
	}
	req.Header.Set("User-Agent", "pingd")
	resp, err := client.Do(req)
	if err != nil {
		return withoutURL(err)
	}
	_ = resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		return fmt.Errorf("%s responded with %s", req.URL.Host, resp.Status)
	}
	return nil
}
