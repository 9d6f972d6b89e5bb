module example.com/dicebot

go 1.27.0

replace parley => ../..

require parley v0.0.0

require (
	github.com/cenkalti/backoff/v7 v7.1.5 // indirect
	github.com/gorilla/websocket v1.5.4-0.20250319132907-e064f32e3674 // indirect
	github.com/oklog/ulid/v2 v2.1.2 // indirect
	golang.org/x/net v0.65.0 // indirect
)
