package notify

import (
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
	"pingd/monitor/alert"
)

// templates holds the templates from docs/monitoring.md, with the fields that each service
// requires.
var templates = map[string]struct {
	body string            // the template
	has  map[string]string // top-level fields that the posted JSON must have
}{
	"ntfy":      {`{"topic": "ops", "title": "{title}", "message": "{text}"}`, map[string]string{"topic": "ops", "title": `disk "a"` + "\nfull"}},
	"Telegram":  {`{"chat_id": "42", "text": "{text}"}`, map[string]string{"chat_id": "42"}},
	"Discord":   {`{"content": "{text}"}`, map[string]string{}},
	"PagerDuty": {`{"routing_key": "K", "event_action": "{action}", "dedup_key": "{id}", "payload": {"summary": "{title}", "source": "{node}", "severity": "{severity}"}}`, map[string]string{"event_action": "trigger", "dedup_key": "disk/1"}},
}

// Every documented template produces valid JSON, even if the title contains a quote and a newline.
func TestPost(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		var contentTypes, bodies []string
		srv := simhttp.NewServer(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			b, _ := io.ReadAll(r.Body)
			contentTypes, bodies = append(contentTypes, r.Header.Get("Content-Type")), append(bodies, string(b))
		}))
		n := newNotice("a", alert.Clear, alert.Crit)
		n.ID, n.Title, n.Do = "disk/1", `disk "a"`+"\nfull", "df -h"
		m := Message{Node: "h1", Page: "http://h1:19999/", Notices: []Notice{n}}
		for name, tc := range templates {
			if err := CheckTemplate(tc.body); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			if err := postTo(t, Post(srv.URL, tc.body), m); err != nil {
				t.Fatal(err)
			}
			var got map[string]any
			if err := json.Unmarshal([]byte(bodies[len(bodies)-1]), &got); err != nil || contentTypes[len(contentTypes)-1] != "application/json" {
				t.Errorf("%s: %v, %s %s", name, err, contentTypes[len(contentTypes)-1], bodies[len(bodies)-1])
			}
			for key, want := range tc.has {
				if got[key] != want {
					t.Errorf("%s: %s is %q, want %q", name, key, got[key], want)
				}
			}
		}
		if err := postTo(t, Post(srv.URL, ""), m); err != nil {
			t.Fatal(err)
		}
		if got := bodies[len(bodies)-1]; !strings.HasPrefix(got, "CRITICAL: disk") || !strings.HasSuffix(got, "\nDo: df -h\nhttp://h1:19999/") || !strings.HasPrefix(contentTypes[len(contentTypes)-1], "text/plain") {
			t.Errorf("without a template: %q", got)
		}
		if err := CheckTemplate(`{"text": {text}}`); err == nil {
			t.Error("an invalid template is accepted")
		}
		resolved := newNotice("a", alert.Crit, alert.Clear)
		if got := expandTemplate("{action} {severity}", Message{Notices: []Notice{resolved}}); got != "resolve info" {
			t.Errorf("for a resolved problem: %q", got)
		}
		if got := expandTemplate("{title}", Message{Notices: []Notice{{Title: strings.Repeat("ü", 5000)}}}); len([]rune(got)) != maxTitle {
			t.Errorf("%d characters", len([]rune(got)))
		}
	})
}

// singleNoticeChannel is a channel that wants one notice per message. The field joined says whether
// it also wants joined notices.
type singleNoticeChannel struct {
	fakeChannel
	joined bool
}

func (s *singleNoticeChannel) Wants() (joined, single bool) { return s.joined, true }

// A joined notice only adds an alert to a problem that was already reported. It goes to channels
// that programs read, but not to people.
func TestSelection(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		program, people := &singleNoticeChannel{joined: true}, &singleNoticeChannel{}
		n := New("h1", "", slog.New(slog.DiscardHandler), program, people)
		done := make(chan struct{})
		go func() { n.Run(t.Context()); close(done) }()
		joined := newNotice("b", alert.Clear, alert.Warn)
		joined.Joined = true
		n.Notify([]Notice{newNotice("a", alert.Clear, alert.Warn), joined})
		advance(time.Minute)
		if a, b := strings.Join(program.got, "|"), strings.Join(people.got, "|"); a != "a=warn|b=warn" || b != "a=warn" {
			t.Errorf("programs get %q, people %q", a, b)
		}
	})
}

// A failed heartbeat is an error, and the error never contains the secret path of the URL.
func TestHeartbeat(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		client := useSimulatedNetwork(t, newClient())
		status := 200
		srv := simhttp.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))
		if err := sendHeartbeat(t.Context(), client, srv.URL+"/KEY"); err != nil {
			t.Error(err)
		}
		status = 404
		if err := sendHeartbeat(t.Context(), client, srv.URL+"/KEY"); err == nil || strings.Contains(err.Error(), "KEY") || !strings.Contains(err.Error(), "404") {
			t.Errorf("refused: %v", err)
		}
		srv.Close()
		for _, address := range []string{"http://" + testkit.Addr(t) + "/KEY", "http://[/KEY"} {
			if err := sendHeartbeat(t.Context(), client, address); err == nil || strings.Contains(err.Error(), "KEY") || errors.Is(err, ErrRefused) {
				t.Errorf("%s: %v", address, err)
			}
		}
	})
}
