// Package e2e contains end-to-end tests of the parley binary. Run them with `make test-e2e`.
package e2e
