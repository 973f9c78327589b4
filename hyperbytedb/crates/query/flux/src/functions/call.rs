//! What the body of a native function works with: its arguments, the script's options, and constructors for values and
//! streams that count against the limits.

use std::ops::RangeFrom;
use std::sync::Arc;

use super::Function;
use super::arguments::Argument;
use crate::error::{Error, Result};
use crate::machine::{CallSite, Machine};
use crate::stream::{Operation, Sending, Stream};
use crate::time::Location;
use crate::value::{Array, Value, depth_above};

/// The steps that adding one operation costs, which bounds the size of the graph.
const OPERATION_STEPS: usize = 100;

/// One call of a native function.
pub(crate) struct Call<'a> {
    pub function: &'static Function,
    /// One for each parameter, with the defaults filled in.
    pub arguments: &'a [Option<Value>],
    pub machine: &'a Machine<'a>,
    pub call_site: CallSite,
}

impl<'a> Call<'a> {
    /// Reads the argument at the next of `indexes`. `declare!` calls this for each parameter in turn.
    #[inline]
    pub fn argument<T: Argument>(&self, indexes: &mut RangeFrom<usize>) -> Result<T::Read<'a>> {
        let index = indexes.next().unwrap_or_default();
        let name = self.function.parameters[index].name;
        match &self.arguments[index] {
            Some(value) => T::read(value, name, self),
            None => T::absent(name, self),
        }
    }

    /// The option `location`.
    pub fn location(&self) -> Location {
        self.machine.settings().location
    }

    /// The option `now`, in nanoseconds since the epoch.
    pub fn now(&self) -> i64 {
        self.machine.settings().now_ns
    }

    pub fn new_string(&self, text: impl AsRef<str>) -> Result<Value> {
        self.machine.reserve_string(text.as_ref().len())?;
        Ok(text.as_ref().into())
    }

    pub fn new_bytes(&self, bytes: impl AsRef<[u8]>) -> Result<Value> {
        self.machine.reserve_string(bytes.as_ref().len())?;
        Ok(Value::Bytes(bytes.as_ref().into()))
    }

    /// Builds an array. Each element is counted before the next one is computed.
    pub fn new_array(&self, elements: impl IntoIterator<Item = Result<Value>>) -> Result<Value> {
        let counted = elements.into_iter().map(|element| {
            self.reserve(size_of::<Value>())
                .and(self.charge_steps(1))
                .and(element)
        });
        Ok(Value::Array(Array::new(counted.collect::<Result<_>>()?)))
    }

    /// Counts the bytes of a value before it is built.
    pub fn reserve(&self, bytes: usize) -> Result<()> {
        self.machine.reserve(bytes)
    }

    pub fn charge_steps(&self, steps: usize) -> Result<()> {
        self.machine.charge_steps(steps)
    }

    /// Calls a function that was given as an argument.
    pub fn invoke(
        &self,
        function: &Value,
        arguments: &mut [(&str, Value)],
        piped: Option<Value>,
    ) -> Result<Value> {
        self.machine
            .call(function, arguments, piped, self.call_site.span)
    }

    /// Adds an operation with any number of inputs to the graph.
    pub fn combine(&self, inputs: Vec<Stream>, operation: impl Operation) -> Result<Stream> {
        let mut operation: Arc<dyn Operation> = Arc::new(operation);
        if self.has_sending_argument() {
            // `to` must stay visible to name its bucket, so nothing could keep it from sending twice.
            if self.function.writes() {
                return Err(Error::script(
                    "fieldFn cannot send requests; send them in a map() before to()",
                ));
            }
            operation = Arc::new(Sending::new(operation));
        }
        self.add(inputs, operation)
    }

    /// Like [`Call::combine`], but never hides the operation in [`Sending`]. It must see to it that it runs only once.
    pub fn combine_visibly(
        &self,
        inputs: Vec<Stream>,
        operation: impl Operation,
    ) -> Result<Stream> {
        self.add(inputs, Arc::new(operation))
    }

    fn add(&self, inputs: Vec<Stream>, operation: Arc<dyn Operation>) -> Result<Stream> {
        self.charge_steps(OPERATION_STEPS + inputs.len())?;
        // The operation may keep any of the arguments.
        let depth = inputs
            .iter()
            .map(|input| input.depth + 1)
            .fold(depth_above(self.arguments.iter().flatten()), usize::max);

        Ok(Stream::new(operation, inputs, self.call_site, depth))
    }

    fn has_sending_argument(&self) -> bool {
        self.machine.settings().may_send && self.arguments.iter().flatten().any(Value::may_send)
    }

    /// Adds an operation with one input.
    pub fn append(&self, input: Stream, operation: impl Operation) -> Result<Stream> {
        self.combine(vec![input], operation)
    }

    /// Like [`Call::append`], but returns the stream as the function's result.
    pub fn then(&self, input: Stream, operation: impl Operation) -> Result<Value> {
        self.append(input, operation).map(Value::Stream)
    }

    /// Adds an operation that has no input.
    pub fn source(&self, operation: impl Operation) -> Result<Value> {
        self.combine(Vec::new(), operation).map(Value::Stream)
    }
}
