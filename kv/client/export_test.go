package client

// ForTier is forTier for the tests in package client_test.
var ForTier = forTier
