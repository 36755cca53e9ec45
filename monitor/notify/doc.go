// Package notify delivers alert notifications by webhook, by mail, to Slack and compatible
// services, and to any HTTP service through a template.
//
// A Notifier has a queue and a goroutine for each channel, so that a slow channel does not delay
// the others. A failed delivery is retried for a day with exponential backoff, and notices that
// arrive in the meantime are sent in the same message. A message that the receiver rejects
// permanently is dropped.
package notify
