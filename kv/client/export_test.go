package client

// ForTier exports forTier to the tests in package client_test.
var ForTier = forTier
