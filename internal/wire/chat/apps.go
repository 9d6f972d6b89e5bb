package chat

import "parley/internal/topology"

// AppSettings is the part of a Slack app's manifest that Parley uses. An app is a bot with such settings.
type AppSettings struct {
	Name        string `json:"name"`
	Description string `json:"description,omitempty"`
	SocketMode  bool   `json:"socket_mode,omitempty" doc:"the app receives everything over Socket Mode, and its URLs are not used"`

	Events    []string `json:"events,omitempty" doc:"the events that the app subscribes to, under their names in a manifest, such as message.im"`
	EventsURL string   `json:"events_url,omitempty"`

	Interactive     bool   `json:"interactive,omitempty" doc:"the app handles clicks, modals and shortcuts"`
	InteractionsURL string `json:"interactions_url,omitempty"`
	OptionsURL      string `json:"options_url,omitempty" doc:"supplies the options of external menus"`

	Commands  []AppCommand  `json:"commands,omitempty"`
	Shortcuts []AppShortcut `json:"shortcuts,omitempty"`
	HomeTab   bool          `json:"home_tab,omitempty"`
	Assistant bool          `json:"assistant,omitempty" doc:"the manifest has an assistant_view"`
}

// AppCommand is a slash command of an app.
type AppCommand struct {
	Name   string `json:"name" doc:"in lower case and without the slash"`
	URL    string `json:"url,omitempty"`
	Escape bool   `json:"escape,omitempty" doc:"users and channels in the text are sent as references, as with Slack's should_escape"`
}

// AppShortcut is an entry that an app adds to a menu.
type AppShortcut struct {
	Type        string `json:"type" enum:"global,message"`
	CallbackID  string `json:"callback_id"`
	Name        string `json:"name"`
	Description string `json:"description,omitempty"`
}

// ManifestBytesMax is the maximum size of an app's manifest.
const ManifestBytesMax = 64 << 10

// CreateAppRequest is the body of POST /api/v1/admin/apps, which responds with NewApp.
type CreateAppRequest struct {
	Manifest   string               `json:"manifest" doc:"a Slack app manifest in JSON or YAML, of at most 64 KiB"`
	Name       string               `json:"name,omitempty" maxLength:"80" doc:"the name by which users mention the bot; defaults to its display name in lower case, with underscores for spaces"`
	ChannelIDs []topology.ChannelID `json:"channel_ids,omitempty" maxItems:"100" doc:"channels to add the bot to"`
	DryRun     bool                 `json:"dry_run,omitempty" doc:"preview the result without making changes; the response has no ID and no secrets"`
}

// NewApp is an app with its secrets, which cannot be read again.
type NewApp struct {
	BotTokens
	Settings    AppSettings `json:"settings"`
	Unsupported []string    `json:"unsupported" doc:"the parts of the manifest that have no effect, each with its path and the reason"`
}

// UpdateAppRequest is the body of PUT /api/v1/admin/apps/{bot_id}, which responds with the App.
type UpdateAppRequest struct {
	Manifest string `json:"manifest" doc:"replaces the app's settings, scopes and slash commands"`
	DryRun   bool   `json:"dry_run,omitempty" doc:"preview the result without making changes"`
}

// App is the response to GET /api/v1/admin/apps/{bot_id}. The routes for bots list, rotate and revoke apps.
type App struct {
	Bot
	Settings    AppSettings `json:"settings"`
	Unsupported []string    `json:"unsupported" doc:"the parts of the manifest that have no effect, each with its path and the reason"`
}

// AppSummary is what a member can know about an app.
type AppSummary struct {
	ID          topology.UserID `json:"id" doc:"the ID of the app's bot user"`
	Name        string          `json:"name"`
	Description string          `json:"description,omitempty"`
	Interactive bool            `json:"interactive,omitempty" doc:"the controls in the app's messages work"`
	HomeTab     bool            `json:"home_tab,omitempty"`
	Shortcuts   []AppShortcut   `json:"shortcuts,omitempty"`
}

// AppList is the response to GET /api/v1/apps.
type AppList struct {
	Apps    []AppSummary `json:"apps"`
	Next    string       `json:"next,omitempty" doc:"pass as after to get the next page; set if has_more is true"`
	HasMore bool         `json:"has_more"`
}
