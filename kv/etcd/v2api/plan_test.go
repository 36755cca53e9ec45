package v2api

import (
	"net/http"
	"net/url"
	"testing"

	"pingd/kv/engine/mvcc"
)

// Whatever a client sends, a plan is a valid transaction whose comparisons hold in the view from
// which it was made. Otherwise the handler would repeat the plan until its timeout.
func FuzzPlan(f *testing.F) {
	for _, path := range []string{"", "/file", "/file/x", "/implied", "/marked", "/both", "/new/../x//y/"} {
		for _, query := range []string{"", "dir=true&ttl=5", "prevExist=true&refresh=true&ttl=1", "recursive=true", "prevValue=v"} {
			f.Add(path, query)
		}
	}
	f.Fuzz(func(t *testing.T, path, query string) {
		form, _ := url.ParseQuery(query)
		for _, method := range []string{http.MethodPut, http.MethodPost, http.MethodDelete} {
			req, err := parseKeysRequest(&http.Request{Method: method, URL: &url.URL{Path: keysPath + path}, Form: form})
			if err != nil || req.ttl > mvcc.MaxLeaseTTL {
				continue
			}
			s := mvcc.New()
			for _, key := range []string{"/file", "/implied/x", MarkerPrefix + "/marked", "/both", "/both/x"} {
				s.Mirror(0, []mvcc.Op{{Put: &mvcc.Put{Key: []byte(key), Value: []byte("v")}}})
			}
			view := s.View()
			p, err := planWrite(tree{view}, req)
			if err != nil {
				continue
			}
			response, err := s.Apply(mvcc.Env{Random: func() uint64 { return 1 }}, &mvcc.Request{Op: mvcc.Op{Txn: &p.txn}})
			if err != nil || !response.Txn.Succeeded || response.Revision != view.Revision()+1 {
				t.Fatalf("%s: got %+v, %v", method, response, err)
			}
			subject := p.outcome(response, 0).Node.Key
			if _, found := (tree{s.View()}).find(subject); !found && !p.deletes {
				t.Errorf("%s: %s does not exist", method, subject)
			}
		}
	})
}
