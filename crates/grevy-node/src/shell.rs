//! The order in which the code around a node does its part.

use crate::node::Node;
use crate::output::Output;

/// The code around a [`Node`]: it has the tree, the connections, the storage and the clocks.
///
/// Call [`Shell::settle`] after each call of the node. This method knows the order of the steps; an
/// implementation says how each step is done.
pub trait Shell {
    /// Returns the node. `None`: the server has ended meanwhile.
    fn node(&mut self) -> Option<&mut Node>;

    /// Calls [`Node::apply_committed`], with the tree locked exclusively. May first carry out the tasks of
    /// [`Node::poll_ahead`].
    fn apply_committed(&mut self);

    /// Carries out a task. If that calls the node again, it settles that call, too.
    fn carry_out(&mut self, output: Output);

    /// Sets a timer for [`Node::next_timeout`]. A test that controls the time need not do that.
    fn finish(&mut self) {}

    /// Does everything that follows from a call of the node: applies what is committed, carries out
    /// the tasks in their order, and sets the timer. The output of connections may be sent after
    /// that, once the node is unlocked.
    fn settle(&mut self) {
        loop {
            if self.node().is_some_and(|node| node.has_committed()) {
                self.apply_committed();
            }
            while let Some(output) = self.node().and_then(Node::poll) {
                self.carry_out(output);
            }
            if !self.node().is_some_and(Node::take_interruption) {
                break;
            }
        }
        self.finish();
    }
}
