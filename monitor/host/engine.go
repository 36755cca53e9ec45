package host

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"time"
)

// EngineContainer holds the names that a container engine has for a container.
type EngineContainer struct {
	Name    string // without the leading slash of the API
	Image   string
	Service string // the Docker Compose service, if any
}

const (
	engineTimeout = 3 * time.Second
	maxEngineBody = 16 << 20
)

// ContainerEngine asks Docker or Podman for the names of their containers, which cgroups do not
// reveal. It never requests statistics, because those keep an engine busy for a second per
// container. It is safe for concurrent use.
type ContainerEngine struct {
	path   string
	client http.Client
}

// NewContainerEngine returns the engine at the socket path. It does not connect yet.
func NewContainerEngine(path string) *ContainerEngine {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", path)
	}
	// Requests are rare, so an idle connection would only time out.
	return &ContainerEngine{path: path, client: http.Client{Timeout: engineTimeout, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}}
}

// Present reports whether the socket exists.
func (e *ContainerEngine) Present() bool {
	i, err := os.Stat(e.path)
	return err == nil && i.Mode().Type() == os.ModeSocket
}

// Containers returns the running containers by ID. It fails if the engine is not running
// or this process may not use the socket.
func (e *ContainerEngine) Containers(ctx context.Context) (map[string]EngineContainer, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://engine/containers/json", nil)
	if err != nil {
		return nil, fmt.Errorf("list containers: %w", err)
	}
	resp, err := e.client.Do(req)
	if err != nil {
		return nil, fmt.Errorf("list containers of the engine at %s: %w", e.path, err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("list containers of the engine at %s: %s", e.path, resp.Status)
	}
	var list []struct {
		ID     string `json:"Id"`
		Names  []string
		Image  string
		Labels map[string]string
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxEngineBody)).Decode(&list); err != nil {
		return nil, fmt.Errorf("read the containers of %s: %w", e.path, err)
	}
	all := make(map[string]EngineContainer, len(list))
	for _, c := range list {
		out := EngineContainer{Image: c.Image, Service: c.Labels["com.docker.compose.service"]}
		// Legacy links give a container additional names, such as "/web/db". Its own name has only
		// the leading slash.
		for _, n := range c.Names {
			n = strings.TrimPrefix(n, "/")
			if out.Name == "" || !strings.Contains(n, "/") {
				out.Name = n
			}
		}
		all[c.ID] = out
	}
	return all, nil
}
