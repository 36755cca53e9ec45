package v3api

import (
	"google.golang.org/grpc/codes"
	health "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"pingd/kv/etcd/inflight"
)

// As in etcd, gRPC's health service knows only the server as a whole, and does not depend on a
// leader: a node without a leader still serves watches and serializable reads.

func (a *API) healthOf(service string) health.HealthCheckResponse_ServingStatus {
	switch {
	case service != "":
		return health.HealthCheckResponse_SERVICE_UNKNOWN
	case a.stopped.Err() != nil:
		return health.HealthCheckResponse_NOT_SERVING
	}
	return health.HealthCheckResponse_SERVING
}

func (a *API) checkHealth(_ *call, r *health.HealthCheckRequest) (*health.HealthCheckResponse, error) {
	if r.Service != "" {
		return nil, status.Error(codes.NotFound, "unknown service")
	}
	return &health.HealthCheckResponse{Status: a.healthOf(r.Service)}, nil
}

func (a *API) watchHealth(c *call, r *health.HealthCheckRequest) error {
	if err := c.send(inflight.Ordinary, &health.HealthCheckResponse{Status: a.healthOf(r.Service)}); err != nil {
		return err
	}
	<-c.Done()
	return c.Err()
}
