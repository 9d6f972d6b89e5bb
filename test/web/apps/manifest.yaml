# apps.test.ts replaces APP_NAME, APP_URL and APP_SOCKET.
display_information:
  name: APP_NAME
  description: Declares and tracks incidents
features:
  bot_user:
    display_name: APP_NAME
  slash_commands:
    - command: /APP_NAME
      url: APP_URL
      description: Declare an incident
oauth_config:
  scopes:
    bot: [app_mentions:read, assistant:write, channels:manage, chat:write, commands, usergroups:read]
settings:
  event_subscriptions:
    request_url: APP_URL
    bot_events: [app_mention]
  interactivity:
    is_enabled: true
    request_url: APP_URL
  socket_mode_enabled: APP_SOCKET
