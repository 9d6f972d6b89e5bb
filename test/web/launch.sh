#!/usr/bin/env bash
# Runs $CHROMIUM without the address bar's popups, which cost about 1 s of CPU time for each browser context.
# It extends Playwright's --disable-features flag, because a second flag would replace that list.
# $ENTER, if set, is the command that runs it in a test's own network. Only the system's resolver returns several addresses
# of a name in /etc/hosts.
# shellcheck disable=SC2086 # $ENTER has several words
exec ${ENTER:-} "$CHROMIUM" "${@/#--disable-features=/--disable-features=WebUIOmniboxPopup,WebUIOmniboxAimPopup,${ENTER:+AsyncDns,}}"
