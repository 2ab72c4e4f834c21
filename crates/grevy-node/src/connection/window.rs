//! A connection's *window*: the requests and answers that may be under way before its next frame has to wait.

use super::{Connection, State};
use crate::config::NodeConfig;

impl Connection {
    /// Whether the next frame may be handed in: not while the session is being opened, nor while
    /// too many requests wait, nor while too many answers are waiting or expected. A writer may also
    /// have to wait for watchers that read its events too slowly.
    #[inline]
    pub fn is_receptive(&self, config: &NodeConfig) -> bool {
        match self.state {
            State::New => true,
            State::Opening { .. } | State::Closing(_) => false,
            // Events are kept back until the last slice, so that one must not wait for the client.
            State::Open(_) if self.restoring.is_some() => true,
            State::Open(_) => {
                self.looking_back.is_none()
                    && !self.writing.is_held()
                    && (!self.is_patient || self.unanswered.is_empty())
                    && self.unanswered.len() < config.max_pending_requests
                    && (self.has_room(config, 0) || self.has_extra_room(config))
                    && !self.unanswered.begins_with_read()
            }
        }
    }

    /// Allows so many further bytes of requests, and of answers, while writes are under way. More writes then share a slow sync.
    /// Replaces the amount of an earlier call.
    #[inline]
    pub fn widen_window(&mut self, bytes: usize) {
        self.extra_window = u32::try_from(bytes).unwrap_or(u32::MAX);
        self.widest_window = self.widest_window.max(self.extra_window);
    }

    #[inline]
    fn has_room(&self, config: &NodeConfig, extra: usize) -> bool {
        let answers = self.unsent_answers() + self.unanswered.expected();
        self.unanswered.bytes().saturating_sub(extra) < config.max_pending_bytes
            && answers.saturating_sub(extra) < config.output_high_water
    }

    /// Reads behind one write get no extra room, because all of them may be answered under one exclusive lock.
    fn has_extra_room(&self, config: &NodeConfig) -> bool {
        self.unanswered.is_any_submitted()
            && self.unanswered.expected_behind_last() < config.output_high_water
            && self.has_room(config, self.extra_window as usize)
    }
}
