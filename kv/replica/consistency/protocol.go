package consistency

import (
	"context"
	"encoding/json"
	"fmt"
)

// operation is the kind of a request. Requests and responses are JSON.
type operation string

const (
	// From the leader to a member.
	opPrepare  operation = "prepare"  // hash your data at the marker of Round
	opCollect  operation = "collect"  // return that hash
	opAnnounce operation = "announce" // this is the Report

	// From a member to the leader.
	opRequest operation = "request" // compare soon
	opUpdate  operation = "update"  // this is my Status now
	opCompare operation = "compare" // compare now, and return the report
)

// request is a message between two Checkers. A comment names the operation that uses a field.
type request struct {
	Op          operation  `json:"op"`
	From        string     `json:"from"`
	Round       uint64     `json:"round,omitempty,string"`
	HashVersion int        `json:"hash_version,omitempty"` // opPrepare
	Applied     uint64     `json:"applied,omitempty"`      // opPrepare: the leader's last applied index
	Report      *Report    `json:"report,omitempty"`       // opAnnounce
	Status      NodeStatus `json:"status,omitzero"`        // opUpdate
}

type response struct {
	// Refusal says why the request was not carried out.
	Refusal string     `json:"refusal,omitempty"`
	Status  NodeStatus `json:"status,omitzero"`  // opPrepare
	Report  *Report    `json:"report,omitempty"` // opCompare

	// For opCollect:
	Phase       phase   `json:"phase,omitempty"`
	Index       uint64  `json:"index,omitempty"`
	Hash        string  `json:"hash,omitempty"`
	Keys        uint64  `json:"keys,omitempty"`
	WorkSeconds float64 `json:"work_seconds,omitempty"`
}

// Handle responds to a request that another node has sent with Config.Call.
func (c *Checker) Handle(ctx context.Context, payload []byte) ([]byte, error) {
	var q request
	if err := json.Unmarshal(payload, &q); err != nil {
		return nil, fmt.Errorf("read request: %w", err)
	}
	return json.Marshal(c.handleRequest(ctx, q))
}

func (c *Checker) handleRequest(ctx context.Context, q request) response {
	switch {
	case q.Op == opPrepare:
		resp := response{Status: c.Status().NodeStatus}
		if err := c.prepare(ctx, q); err != nil {
			resp.Refusal = err.Error()
		}
		return resp
	case q.Op == opCollect:
		return c.collect(ctx, q.Round)
	case q.Op == opAnnounce && q.Report != nil:
		c.acceptReport(q.Report)
		return response{}
	case q.Op == opRequest:
		c.scheduleComparison(q.From)
		return response{}
	case q.Op == opUpdate:
		c.noteStatus(q.From, q.Status)
		return response{}
	case q.Op == opCompare:
		report, err := c.coordinate(ctx)
		if err != nil {
			return response{Refusal: err.Error()}
		}
		return response{Report: report}
	}
	return response{Refusal: fmt.Sprintf("does not know the request %.20q", q.Op)}
}

// call sends a request to a member, which may be this node.
func (c *Checker) call(ctx context.Context, name string, q request) (response, error) {
	q.From = c.cfg.Name
	if name == c.cfg.Name {
		return c.handleRequest(ctx, q), nil
	}
	payload, err := json.Marshal(q)
	if err != nil {
		return response{}, fmt.Errorf("write request: %w", err)
	}
	payload, err = c.cfg.Call(ctx, name, payload)
	if err != nil {
		return response{}, err
	}
	var resp response
	if err := json.Unmarshal(payload, &resp); err != nil {
		return response{}, fmt.Errorf("read response: %w", err)
	}
	return resp, nil
}
