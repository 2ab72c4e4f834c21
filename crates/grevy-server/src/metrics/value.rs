//! The values of metrics, and the names of their numbers for `mntr` and the admin server.

use super::info::{Info, Kind};
use super::summary::Distribution;

/// The value of a metric.
#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    /// A whole number.
    Integer(i64),
    /// An average or a share.
    Float(f64),
    /// A number for each key.
    Set(Vec<(String, i64)>),
    /// A summary of many values.
    Distribution(Distribution),
    /// A summary for each key.
    Distributions(Vec<(String, Distribution)>),
}

impl Value {
    /// Returns the value of a metric that is never updated.
    pub fn nothing(kind: Kind) -> Self {
        match kind {
            Kind::Gauge | Kind::Counter => Self::Integer(0),
            Kind::GaugeSet | Kind::NamedGauges | Kind::CounterSet => Self::Set(Vec::new()),
            Kind::SummarySet => Self::Distributions(Vec::new()),
            Kind::Summary => Self::Distribution(Distribution::empty(false)),
            Kind::AdvancedSummary => Self::Distribution(Distribution::empty(true)),
        }
    }

    /// A whole number; one that is too large becomes the largest.
    pub fn integer(value: impl TryInto<i64>) -> Self {
        Self::Integer(value.try_into().unwrap_or(i64::MAX))
    }
}

/// One number of a metric.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Number {
    /// A whole number.
    Integer(i64),
    /// An average or a share.
    Float(f64),
}

impl std::fmt::Display for Number {
    /// Writes like Java: a fraction always has a decimal point.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            // Most numbers are 0, and formatting is most of the work for `mntr`.
            Self::Integer(0) => f.write_str("0"),
            Self::Integer(number) => number.fmt(f),
            Self::Float(number) => write!(f, "{number:?}"),
        }
    }
}

/// The name of one number, in pieces. There are thousands, and most are only copied into an answer.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NumberName<'a> {
    /// The figure of a summary, such as `avg_`.
    prefix: &'static str,
    /// The server or the topmost znode.
    key: Option<&'a str>,
    metric: &'static str,
    suffix: &'static str,
}

impl NumberName<'_> {
    fn of(info: &Info) -> Self {
        Self {
            prefix: "",
            key: None,
            metric: info.name,
            suffix: "",
        }
    }

    /// Appends the name to a text.
    pub(crate) fn append_to(self, text: &mut String) {
        text.push_str(self.prefix);
        if let Some(key) = self.key {
            text.push_str(key);
            text.push('_');
        }
        text.push_str(self.metric);
        text.push_str(self.suffix);
    }
}

impl From<NumberName<'_>> for String {
    fn from(name: NumberName<'_>) -> Self {
        let mut text = Self::new();
        name.append_to(&mut text);
        text
    }
}

/// Returns the numbers of a metric, with the names of ZooKeeper's `DefaultMetricsProvider`.
pub fn numbers(info: &Info, value: &Value) -> Vec<(String, Number)> {
    let mut all = Vec::new();
    each_number(info, value, &mut |name, it| all.push((name.into(), it)));
    all
}

/// Returns the numbers of summaries with the names that ZooKeeper's `PrometheusMetricsProvider` has
/// in `mntr`. Its names with a quantile are left out, because Telegraf does not accept them.
pub fn prometheus_numbers(info: &Info, value: &Value) -> Vec<(String, Number)> {
    let mut all = Vec::new();
    each_prometheus_number(info, value, &mut |name, it| all.push((name.into(), it)));
    all
}

/// Calls `each` with the [`numbers`], without making a string for each name.
pub(crate) fn each_number(
    info: &Info,
    value: &Value,
    each: &mut impl FnMut(NumberName<'_>, Number),
) {
    let name = NumberName::of(info);
    let keyed = |key| NumberName {
        key: Some(key),
        ..name
    };
    match value {
        Value::Integer(value) => each(name, Number::Integer(*value)),
        Value::Float(value) => each(name, Number::Float(*value)),
        Value::Set(set) => {
            for (key, value) in set {
                each(keyed(key), Number::Integer(*value));
            }
        }
        Value::Distribution(values) => summary(name, values, each),
        Value::Distributions(set) => {
            for (key, values) in set {
                summary(keyed(key), values, each);
            }
        }
    }
}

/// Calls `each` with the [`prometheus_numbers`].
pub(crate) fn each_prometheus_number(
    info: &Info,
    value: &Value,
    each: &mut impl FnMut(NumberName<'_>, Number),
) {
    let Value::Distribution(values) = value else {
        return;
    };
    let named = |suffix| NumberName {
        suffix,
        ..NumberName::of(info)
    };
    each(named("_count"), integer(values.count()));
    each(named("_sum"), Number::Float(values.exact_sum()));
}

fn summary(
    name: NumberName<'_>,
    values: &Distribution,
    each: &mut impl FnMut(NumberName<'_>, Number),
) {
    let named = |prefix| NumberName { prefix, ..name };
    each(named("avg_"), Number::Float(values.avg()));
    each(named("min_"), integer(values.min()));
    each(named("max_"), integer(values.max()));
    each(named("cnt_"), integer(values.count()));
    each(named("sum_"), integer(values.sum()));
    if !values.has_percentiles() {
        return;
    }
    for (prefix, quantile) in [
        ("p50_", 0.5),
        ("p95_", 0.95),
        ("p99_", 0.99),
        ("p999_", 0.999),
    ] {
        // Round down, so that a percentile never exceeds the greatest value.
        let value = values.quantile(quantile).unwrap_or(0.0);
        each(named(prefix), Number::Integer(value as i64));
    }
}

fn integer(value: u64) -> Number {
    Number::Integer(i64::try_from(value).unwrap_or(i64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_numbers_of_a_metric_have_zookeepers_names() {
        let info = |kind| Info {
            name: "x",
            kind,
            about: "",
        };
        let written = |kind, value: &Value| -> Vec<String> {
            numbers(&info(kind), value)
                .iter()
                .map(|(name, number)| format!("{name} {number}"))
                .collect()
        };
        let set = Value::Set(vec![("a".to_owned(), 3)]);
        let summary = Value::nothing(Kind::Summary);
        assert_eq!(
            prometheus_numbers(&info(Kind::Summary), &summary),
            [
                ("x_count".to_owned(), Number::Integer(0)),
                ("x_sum".to_owned(), Number::Float(0.0))
            ]
        );
        let by_server = Value::Distributions(vec![("2".to_owned(), Distribution::empty(false))]);
        assert_eq!(written(Kind::SummarySet, &by_server)[0], "avg_2_x 0.0");
        assert_eq!(written(Kind::GaugeSet, &set), ["a_x 3"]);
        assert_eq!(written(Kind::Gauge, &Value::Float(0.0)), ["x 0.0"]);
        assert_eq!(
            written(Kind::Summary, &Value::nothing(Kind::Summary)),
            ["avg_x 0.0", "min_x 0", "max_x 0", "cnt_x 0", "sum_x 0"]
        );
        let advanced = written(
            Kind::AdvancedSummary,
            &Value::nothing(Kind::AdvancedSummary),
        );
        assert_eq!(advanced[5..], ["p50_x 0", "p95_x 0", "p99_x 0", "p999_x 0"]);
    }
}
