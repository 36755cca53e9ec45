package remote

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"time"

	"pingd/kv/engine/mvcc"
	"pingd/kv/etcd/v2api"
)

const (
	// The v2 API has no pages, so all its keys arrive in one response.
	maxV2Response = 256 << 20
	v2Timeout     = 2 * time.Minute
)

// httpClient calls the HTTP API of one endpoint: /version, and the v2 keys.
type httpClient struct {
	source   Source
	endpoint string
	client   *http.Client
}

func newHTTPClient(source Source, endpoint string) *httpClient {
	dialer := &net.Dialer{Timeout: connectTimeout}
	return &httpClient{source: source, endpoint: endpoint, client: &http.Client{
		Transport:     &http.Transport{DialContext: dialer.DialContext, TLSClientConfig: source.TLS.Clone(), DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

// get returns a response with its body, which must not be longer than limit.
func (c *httpClient) get(ctx context.Context, path string, timeout time.Duration, limit int64) (*http.Response, []byte, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	scheme := "http://"
	if c.source.TLS != nil {
		scheme = "https://"
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+c.endpoint+path, nil)
	if err != nil {
		return nil, nil, err
	}
	if c.source.User != "" && path != versionPath {
		req.SetBasicAuth(c.source.User, c.source.Password)
	}
	resp, err := c.client.Do(req)
	if err != nil {
		return nil, nil, errors.Unwrap(err) // without the URL
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, limit+1))
	if err == nil && int64(len(body)) > limit {
		err = fmt.Errorf("the response has more than %d KiB", limit>>10)
	}
	return resp, body, err
}

const versionPath = "/version"

// version is a version of etcd.
type version struct {
	text         string
	major, minor int
}

// hasV2Store reports whether this version can have v2 keys that are separate from the v3 keys. etcd
// 3.6 removed them. pingd reports a later version, and its v2 API shows the v3 keys.
func (v version) hasV2Store() bool { return v.major < 3 || v.major == 3 && v.minor < 6 }

// versionPattern matches the response to /version: JSON since etcd 2.1, and text before.
var versionPattern = regexp.MustCompile(`(?:"etcdserver"\s*:\s*"|^etcd v?)((\d{1,3})\.(\d{1,3})[\w.+-]{0,30})`)

func (c *httpClient) version(ctx context.Context) (version, error) {
	resp, body, err := c.get(ctx, versionPath, connectTimeout, 64<<10)
	if err != nil {
		return version{}, fmt.Errorf("no response from etcd: %w", err)
	}
	m := versionPattern.FindSubmatch(body)
	if resp.StatusCode != http.StatusOK || m == nil {
		return version{}, fmt.Errorf("it is not etcd: GET /version returned status %d and no version of etcd", resp.StatusCode)
	}
	v := version{text: string(m[1])}
	v.major, _ = strconv.Atoi(string(m[2])) // the pattern allows only digits
	v.minor, _ = strconv.Atoi(string(m[3]))
	return v, nil
}

// v2Node is a key or a directory in a response of the v2 API.
type v2Node struct {
	Key, Value    string
	Dir           bool
	Expiration    string // empty if the node has no TTL
	TTL           int64  // the remaining seconds
	CreatedIndex  int64
	ModifiedIndex int64
	Nodes         []v2Node
}

// v2Key is a key of the v2 API. Its revisions are the indexes of that API.
type v2Key struct {
	mvcc.KeyValue
	ttl int64 // the remaining seconds, or 0
}

// v2Store is the content of the v2 API.
type v2Store struct {
	index int64   // increases with every change; 0 if the source does not serve the API
	keys  []v2Key // sorted
}

// readV2 reads the v2 keys. If recursive is false, only the index of the result is complete.
func (c *httpClient) readV2(ctx context.Context, recursive bool) (v2Store, error) {
	var store v2Store
	resp, body, err := c.get(ctx, "/v2/keys/?quorum=true&recursive="+strconv.FormatBool(recursive), v2Timeout, maxV2Response)
	switch {
	case err != nil:
		return store, fmt.Errorf("read the v2 keys: %w", err)
	case resp.StatusCode == http.StatusNotFound: // started without --enable-v2
		return store, nil
	case resp.StatusCode == http.StatusUnauthorized:
		return store, errors.New("the v2 API of the source refused to list all keys for this user and password" + loginHint)
	case resp.StatusCode != http.StatusOK:
		return store, fmt.Errorf("read the v2 keys: status %d: %.200q", resp.StatusCode, body)
	}
	var listing struct{ Node v2Node }
	if err := json.Unmarshal(body, &listing); err != nil {
		return store, fmt.Errorf("read the v2 keys: %w", err)
	}
	if store.index, err = strconv.ParseInt(resp.Header.Get("X-Etcd-Index"), 10, 64); err != nil {
		return store, errors.New("read the v2 keys: the response has no X-Etcd-Index")
	}
	store.addNodes(listing.Node.Nodes)
	slices.SortFunc(store.keys, func(a, b v2Key) int { return bytes.Compare(a.Key, b.Key) })
	return store, nil
}

// addNodes adds the content of a directory, in the form in which package v2api stores it.
func (s *v2Store) addNodes(nodes []v2Node) {
	for _, n := range nodes {
		var ttl int64
		if n.Expiration != "" {
			ttl = min(max(n.TTL, 1), mvcc.MaxLeaseTTL)
		}
		switch {
		case !n.Dir:
			s.addKey(n, n.Key, n.Value, ttl)
		case ttl == 0:
			s.addKey(n, v2api.MarkerPrefix+n.Key, "", 0 /* ttl */)
		default:
			s.addKey(n, v2api.MarkerPrefix+n.Key, v2api.HasTimer, 0 /* ttl */)
			s.addKey(n, v2api.TimerPrefix+n.Key, "", ttl)
		}
		s.addNodes(n.Nodes)
	}
}

func (s *v2Store) addKey(n v2Node, key, value string, ttl int64) {
	kv := mvcc.KeyValue{Key: []byte(key), Value: []byte(value), CreateRevision: n.CreatedIndex, ModRevision: n.ModifiedIndex, Version: 1}
	if n.ModifiedIndex > n.CreatedIndex {
		kv.Version = 2 // v2 does not count the changes
	}
	s.keys = append(s.keys, v2Key{kv, ttl})
	s.index = max(s.index, n.ModifiedIndex)
}
