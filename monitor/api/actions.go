package api

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"time"

	"pingd/monitor/alert"
	"pingd/monitor/cluster"
)

const maxActionBytes = 4 << 10

// handleActions adds the routes that change something, as far as the monitor allows each action.
// The handlers do not authorize requests, because Server.guard has already done so.
func (s *Server) handleActions(mux *http.ServeMux) {
	op, allowed := s.cfg.Operator, s.state.Actions
	if op == nil {
		return
	}
	if allowed.Silence {
		mux.HandleFunc("POST /api/v1/silences", func(w http.ResponseWriter, r *http.Request) {
			var silence alert.Silence
			if !decodeBody(w, r, &silence) {
				return
			}
			if err := silence.Check(time.Now()); err != nil {
				replyError(w, http.StatusBadRequest, err.Error(), `{"rule": "disk_space_usage", "until": "2030-01-01T00:00:00Z"}`)
				return
			}
			s.finishAction(w, r, "silenced an alert", silence.ID(), op.Silence(r.Context(), silence))
		})
		mux.HandleFunc("DELETE /api/v1/silences", func(w http.ResponseWriter, r *http.Request) {
			id := r.URL.Query().Get("id")
			s.finishAction(w, r, "removed a silence", id, op.Unsilence(r.Context(), id))
		})
	}
	if allowed.Note {
		mux.HandleFunc("POST /api/v1/notes", func(w http.ResponseWriter, r *http.Request) {
			var a struct{ Text string }
			if !decodeBody(w, r, &a) {
				return
			}
			text, err := cluster.NormalizeNote(a.Text)
			if err != nil {
				replyError(w, http.StatusBadRequest, err.Error(), `{"text": "deployed 1.4"}`)
				return
			}
			s.finishAction(w, r, "added a note", text, op.Note(r.Context(), text))
		})
	}
	if allowed.Drain {
		mux.HandleFunc("POST /api/v1/backends/drain", func(w http.ResponseWriter, r *http.Request) {
			var a struct {
				Backend string
				Drain   bool
			}
			if decodeBody(w, r, &a) {
				s.finishAction(w, r, "changed the drain state of a backend", a.Backend, op.Drain(r.Context(), a.Backend, a.Drain))
			}
		})
	}
	if allowed.Weight {
		mux.HandleFunc("POST /api/v1/backends/weight", func(w http.ResponseWriter, r *http.Request) {
			var a struct {
				Backend string
				Weight  int
			}
			if decodeBody(w, r, &a) {
				s.finishAction(w, r, "changed the weight of a backend", a.Backend, op.SetWeight(r.Context(), a.Backend, a.Weight))
			}
		})
	}
}

// decodeBody decodes the JSON body of a request. If that fails, it sends an error response and
// returns false.
func decodeBody(w http.ResponseWriter, r *http.Request, to any) bool {
	d := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxActionBytes))
	d.DisallowUnknownFields()
	err := d.Decode(to)
	if err == nil && d.Decode(&struct{}{}) != io.EOF {
		err = errors.New("more than one value")
	}
	if err != nil {
		replyError(w, http.StatusBadRequest, "invalid body: "+err.Error(), "")
	}
	return err == nil
}

// finishAction sends the response to an action. If the action succeeded, it is logged with the
// client's address.
func (s *Server) finishAction(w http.ResponseWriter, r *http.Request, message, subject string, err error) {
	if err != nil {
		replyError(w, http.StatusConflict, err.Error(), "")
		return
	}
	s.cfg.Logger.Info(message, "component", "monitor", "subject", subject, "from", r.RemoteAddr)
	w.WriteHeader(http.StatusNoContent)
}
