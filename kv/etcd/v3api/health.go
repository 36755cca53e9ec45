package v3api

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	health "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"pingd/kv/backoff"
	"pingd/kv/etcd/inflight"
)

// healthInterval is the timeout of one health check, and the pause between the checks of a watch.
const healthInterval = time.Second

// healthOf returns SERVING if the node can serve a serializable read. As in etcd, the only known
// service is the server as a whole, and it can be healthy without a leader.
func (a *API) healthOf(ctx context.Context, service string) health.HealthCheckResponse_ServingStatus {
	if service != "" {
		return health.HealthCheckResponse_SERVICE_UNKNOWN
	}
	ctx, cancel := context.WithTimeout(ctx, healthInterval)
	defer cancel()
	if _, err := a.store.Serializable(ctx); err != nil || a.stopped.Err() != nil {
		return health.HealthCheckResponse_NOT_SERVING
	}
	return health.HealthCheckResponse_SERVING
}

func (a *API) checkHealth(c *call, r *health.HealthCheckRequest) (*health.HealthCheckResponse, error) {
	if r.Service != "" {
		return nil, status.Error(codes.NotFound, "unknown service")
	}
	return &health.HealthCheckResponse{Status: a.healthOf(c, r.Service)}, nil
}

// watchHealth sends the current status, and then each change of it.
func (a *API) watchHealth(c *call, r *health.HealthCheckRequest) error {
	sent := health.HealthCheckResponse_UNKNOWN
	for {
		if current := a.healthOf(c, r.Service); current != sent {
			if err := c.send(inflight.Ordinary, &health.HealthCheckResponse{Status: current}); err != nil {
				return err
			}
			sent = current
		}
		if !backoff.Sleep(c, healthInterval) {
			return c.Err()
		}
	}
}
