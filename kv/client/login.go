package client

import "errors"

// login calls try with each secret in turn until the node does not reject the password, and returns
// the last result. A client has several secrets while the cluster's secret is being rotated, when
// different nodes may accept different secrets.
func login(secrets []string, try func(secret string) error) error {
	err := errors.New("no secret")
	for _, s := range secrets {
		if err = try(s); classify(err) != authFailed {
			return err
		}
	}
	return err
}
