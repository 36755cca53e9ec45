// Package browser tests the monitor's page in a headless Chromium, which it controls through the
// DevTools protocol (https://chromedevtools.github.io/devtools-protocol/). A test can open pages,
// evaluate JavaScript, take screenshots and list the requests that the page made.
package browser
