package slack

import "time"

// Limits of an export, above what workspaces of ten years have: 5 GB of messages, a
// day of 300 MB. One beyond them is exported in parts, by dates.
const (
	maxFiles            = 2_000_000 // 500 channels in each of 4,000 days; 0.4 KB of memory each
	maxFileBytes        = 4 << 30
	maxUnpackedBytes    = 64 << 30
	maxMessages         = 100_000_000
	maxElementBytes     = 64 << 20 // of one message, person or channel: a channel of a million members has 14 MB
	maxCompressionRatio = 200      // exports unpack to some 15 times their size, one line repeated for ever to 1,000 times
	ratioExemptBytes    = 64 << 20 // little is taken however well it is packed
	bufferSize          = 64 << 10
	exampleRunes        = 80
	maxIDBytes          = 64
	macMetadataDir      = "__MACOSX"
	maxClockSkew        = 5 * time.Minute // how far in the future a message may be: clocks differ
	maxCreatedSkew      = 24 * time.Hour
	maxUnixSeconds      = 1 << 40 // of a time that can still be counted in microseconds
	unknownAuthor       = "unknown"
	slackbot            = "USLACKBOT"
)

// Nothing in an export is older: Slack is younger, archives of other chats that come
// in its form may be as old. A smaller number is in other units, or made up.
var earliest = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC) //nolint:gochecknoglobals // a constant
