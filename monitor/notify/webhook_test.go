package notify

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
	"pingd/monitor/alert"
)

// startReceiver starts a server that responds with the given status and records the request bodies.
// The response headers alternate between names and values.
func startReceiver(t *testing.T, status int, headers ...string) (address string, bodies *[]string) {
	t.Helper()
	bodies = &[]string{}
	srv := simhttp.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		b, err := io.ReadAll(r.Body)
		if err != nil || r.Method != http.MethodPost || r.Header.Get("Content-Type") != "application/json" {
			t.Errorf("%s %v: %v", r.Method, r.Header, err)
		}
		*bodies = append(*bodies, string(b))
		for i := 0; i+1 < len(headers); i += 2 {
			w.Header().Set(headers[i], headers[i+1])
		}
		w.WriteHeader(status)
		_, _ = io.WriteString(w, "said so")
	}))
	return srv.URL + "/services/SECRET", bodies
}

// useSimulatedNetwork connects a client from newClient to the simulated network.
func useSimulatedNetwork(t *testing.T, client *http.Client) *http.Client {
	client.Transport.(*http.Transport).DialContext = testkit.Dialer(t).DialContext
	return client
}

// postTo sends a message through a channel that uses HTTP, on the simulated network.
func postTo(t *testing.T, c Channel, m Message) error {
	useSimulatedNetwork(t, c.(*httpChannel).client)
	return c.Send(t.Context(), m)
}

// sampleMessage returns a message with a raised alert, and a cleared alert whose texts need
// escaping.
func sampleMessage() Message {
	cleared := newNotice("b", alert.Warn, alert.Clear)
	cleared.Subject, cleared.About = "<!channel>", "evil & co"
	return Message{Node: "h1", Page: "http://h1:19999/", Notices: []Notice{newNotice("a", alert.Clear, alert.Crit), cleared}}
}

// A webhook posts Alertmanager's JSON, with one firing and one resolved alert here.
func TestWebhook(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		url, bodies := startReceiver(t, 200)
		if err := postTo(t, Webhook(url), sampleMessage()); err != nil {
			t.Fatal(err)
		}
		var got struct {
			Version, Status, GroupKey, Receiver, ExternalURL string
			CommonLabels                                     map[string]string
			Alerts                                           []struct {
				Status, Fingerprint string
				Labels, Annotations map[string]string
				StartsAt, EndsAt    time.Time
				GeneratorURL        string
			}
		}
		if err := json.Unmarshal([]byte((*bodies)[0]), &got); err != nil {
			t.Fatal(err)
		}
		if got.Version != "4" || got.Status != "firing" || got.ExternalURL != "http://h1:19999/" || len(got.Alerts) != 2 || got.CommonLabels["instance"] != "h1" {
			t.Errorf("body %s", (*bodies)[0])
		}
		a, b := got.Alerts[0], got.Alerts[1]
		if a.Status != "firing" || a.Labels["alertname"] != "a" || a.Labels["severity"] != "critical" || a.Labels["subject"] != "/" ||
			a.Annotations["summary"] != "space used on /: 95 %" || a.StartsAt.Unix() != 1_800_000_000 || !a.EndsAt.IsZero() {
			t.Errorf("raised %+v", a)
		}
		if b.Status != "resolved" || b.Labels["severity"] != "warning" || b.EndsAt.Unix() != 1_800_000_060 || b.Fingerprint == a.Fingerprint {
			t.Errorf("cleared %+v", b)
		}
		resolved := Message{Node: "h1", Notices: sampleMessage().Notices[1:]}
		if err := postTo(t, Webhook(url), resolved); err != nil || !strings.Contains((*bodies)[1], `"status":"resolved","receiver"`) {
			t.Errorf("%v, body %s", err, (*bodies)[1])
		}
	})
}

// A Slack message has a colored attachment for each notice, in which markup is escaped.
func TestSlack(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		url, bodies := startReceiver(t, 200)
		if err := postTo(t, Slack(url), sampleMessage()); err != nil {
			t.Fatal(err)
		}
		var got struct {
			Text        string
			Attachments []struct{ Color, Title, Text, Fallback string }
		}
		if err := json.Unmarshal([]byte((*bodies)[0]), &got); err != nil {
			t.Fatal(err)
		}
		if got.Text != "CRITICAL: 1 problem, 1 resolved, reported by h1" || len(got.Attachments) != 2 || got.Attachments[0].Color != "danger" || got.Attachments[1].Color != "good" {
			t.Errorf("body %+v", got)
		}
		if text := got.Attachments[1].Text; text != "CLEARED: evil &amp; co &lt;!channel&gt;: 95 %" {
			t.Errorf("text %q", text)
		}
	})
}

// The status of the response decides whether a delivery is retried, and no error reveals the secret
// URL.
func TestResponseStatuses(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		for _, tc := range []struct {
			status  int
			refused bool   // the failure is permanent
			want    string // a part of the error
		}{
			{404, true, "404"}, {400, true, "said so"}, {302, true, "302"}, {500, false, "500"}, {408, false, "408"}, {503, false, "503"}, {429, false, "429"},
		} {
			url, _ := startReceiver(t, tc.status, "Retry-After", "7", "Location", "/elsewhere")
			err := postTo(t, Webhook(url), sampleMessage())
			if err == nil || errors.Is(err, ErrRefused) != tc.refused || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("%d: %v", tc.status, err)
			}
			if err != nil && strings.Contains(err.Error(), "SECRET") {
				t.Errorf("%d: the error contains the URL: %v", tc.status, err)
			}
			var retry *RetryAfterError
			wantRetry := tc.status == 429 || tc.status == 503
			if errors.As(err, &retry) != wantRetry || (wantRetry && retry.Wait != 7*time.Second) {
				t.Errorf("%d: %v", tc.status, err)
			}
		}
		err := postTo(t, Slack("http://"+startHangingUpServer(t, "127.0.0.1:0")+"/SECRET"), sampleMessage())
		if err == nil || errors.Is(err, ErrRefused) || strings.Contains(err.Error(), "SECRET") {
			t.Errorf("a server that hangs up: %v", err)
		}
		if name := Slack("https://hooks.example.org/services/SECRET").Name(); name != "slack hooks.example.org" {
			t.Errorf("name %q", name)
		}
		if err := postTo(t, Webhook("://"), sampleMessage()); !errors.Is(err, ErrRefused) {
			t.Errorf("an invalid URL: %v", err)
		}
	})
}
