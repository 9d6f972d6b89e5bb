package edge

import (
	"encoding/binary"
	"slices"

	"parley/internal/wire/chat"
)

// Server WebSocket frames are not masked, so each event is framed once and the immutable buffer is
// shared by all sockets.
const (
	opText  = 0x1
	opClose = 0x8
	opPing  = 0x9
	opPong  = 0xa
	finBit  = 0x80
	// controlBytesMax is the maximum payload size of a control frame (RFC 6455).
	controlBytesMax = 125
)

// WebSocket close codes. Codes from 4000 up are specific to Parley; docs/api/protocol.md lists
// them.
const (
	closeGoingAway = 1001 // the edge is shutting down; resume on another edge
	closeTooBig    = 1009 // a frame exceeded the size limit
	closeToken     = 4001 // the token has expired; resume with a new one
	closeMisuse    = 4002 // flooding, or a missing resume frame
	closeRefused   = 4003 // the cell rejected the user, or the workspace was deleted
	closeResume    = 4008 // slow client or no gateway available; reconnect and resume
)

// wsFrame returns payload encoded as a WebSocket frame.
func wsFrame(op byte, payload []byte) []byte {
	return appendWSFrame(make([]byte, 0, headerBytesMax+len(payload)), op, payload)
}

// headerBytesMax is the maximum size of a server frame's header.
const headerBytesMax = 10

// appendWSFrame appends a WebSocket frame to b.
func appendWSFrame(b []byte, op byte, payload []byte) []byte {
	return append(appendWSHeader(b, op, len(payload)), payload...)
}

// textFrameInPlace turns a payload that the caller owns into a text frame. An allocation's spare capacity usually
// holds the header.
func textFrameInPlace(payload []byte) []byte {
	var buf [headerBytesMax]byte
	header := appendWSHeader(buf[:0], opText, len(payload))
	if cap(payload)-len(payload) < len(header) {
		return wsFrame(opText, payload)
	}
	return slices.Insert(payload, 0, header...)
}

// eventFrame returns an event as a text frame.
func eventFrame(event any) []byte { return textFrameInPlace(chat.Encode(event)) }

func appendWSHeader(b []byte, op byte, n int) []byte {
	b = append(b, finBit|op)
	switch {
	case n <= controlBytesMax:
		b = append(b, byte(n)) //nolint:gosec // at most 125
	case n <= 0xffff:
		b = append(b, 126)
		b = binary.BigEndian.AppendUint16(b, uint16(n))
	default:
		b = append(b, 127)
		b = binary.BigEndian.AppendUint64(b, uint64(n))
	}
	return b
}

func closeFrame(code uint16, reason string) []byte {
	if len(reason) > controlBytesMax-2 {
		reason = reason[:controlBytesMax-2]
	}
	return wsFrame(opClose, append(binary.BigEndian.AppendUint16(nil, code), reason...))
}
